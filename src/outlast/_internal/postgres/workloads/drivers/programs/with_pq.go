// Places orders through database/sql and lib/pq. Build: go build with_pq.go clients.go
//
// This program never retries. database/sql does, when the driver reports a bad connection:
// https://github.com/lib/pq/issues/939
package main

import (
	"database/sql"
	"os"
	"strings"

	_ "github.com/lib/pq"
)

func main() {
	host, _, _ := strings.Cut(os.Getenv("PGHOST"), ",") // lib/pq 1.10 takes a single host
	port, _, _ := strings.Cut(os.Getenv("PGPORT"), ",")
	dsn := "sslmode=disable host=" + host + " port=" + port
	if os.Getenv("OUTLAST_POOLER") != "" {
		dsn += " binary_parameters=yes"
	}
	// begin documented settings
	db := must(sql.Open("postgres", dsn))
	place := func(id int64) error {
		_, err := db.Exec("INSERT INTO outlast_orders (id, item) VALUES ($1, 1), ($1, 2)", id)
		return err
	}
	// end of settings
	serve(place, false)
}

// Places orders through pgx and its pool. Build: go build with_pgx.go clients.go
package main

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/jackc/pgx/v4"
	"github.com/jackc/pgx/v4/pgxpool"
)

const insert = "INSERT INTO outlast_orders (id, item) VALUES ($1, $2)"
const upsert = `INSERT INTO outlast_orders VALUES ($1, $2, true)
	ON CONFLICT (id, item) WHERE keyed DO UPDATE SET keyed = true`

// configure takes the hosts, the user and the password file from the PG* variables.
func configure(settings string) *pgxpool.Config {
	config := must(pgxpool.ParseConfig(settings))
	config.LazyConnect = true
	config.ConnConfig.PreferSimpleProtocol = os.Getenv("OUTLAST_POOLER") != ""
	return config
}

func order(ctx context.Context, pool *pgxpool.Pool, sql string, id int64) error {
	return pool.BeginFunc(ctx, func(tx pgx.Tx) (err error) {
		for item := 1; item <= 2 && err == nil; item++ {
			_, err = tx.Exec(ctx, sql, id, item)
		}
		return err
	})
}

func documented() {
	// begin documented settings
	config := configure("target_session_attrs=read-write")
	pool := must(pgxpool.ConnectConfig(context.Background(), config))
	place := func(id int64) error {
		return order(context.Background(), pool, insert, id)
	}
	// end of settings
	serve(place, false)
}

func hardened() {
	// begin hardened settings
	// In 4.15, connect_timeout covers all hosts together, so a dead first host
	// uses it up. Put the timeout on the dialer instead.
	config := configure("target_session_attrs=read-write pool_max_conns=8")
	config.ConnConfig.DialFunc = (&net.Dialer{Timeout: time.Second}).DialContext
	pool := must(pgxpool.ConnectConfig(context.Background(), config))
	place := func(id int64) error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		return order(ctx, pool, upsert, id)
	}
	// end of settings
	serve(place, true)
}

func main() {
	if os.Args[1] == "hardened" {
		hardened()
	} else {
		documented()
	}
}

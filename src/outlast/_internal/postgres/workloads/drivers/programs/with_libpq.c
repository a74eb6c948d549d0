/* Places orders through libpq, one connection per thread. Usage: PROGRAM documented|hardened FIRST_ID CLIENTS */
#include <libpq-fe.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char INSERT[] = "INSERT INTO outlast_orders (id, item) VALUES ($1, $2)";
static const char UPSERT[] = "INSERT INTO outlast_orders VALUES ($1, $2, true)"
                             " ON CONFLICT (id, item) WHERE keyed DO UPDATE SET keyed = true";

// begin documented settings
static const char DOCUMENTED[] = "target_session_attrs=read-write";
// end of settings
// begin hardened settings
static const char HARDENED[] =
    "target_session_attrs=read-write"
    " connect_timeout=2"     /* seconds, per host */
    " tcp_user_timeout=4000" /* detects a dead host while sending */
    " keepalives_idle=1 keepalives_interval=1"; /* detects a dead host while waiting */
// end of settings

static bool hardened;
static _Atomic long long next;

/* Runs one statement of an order, and reports it if it fails. item is NULL for BEGIN and COMMIT. */
static bool execute(PGconn *db, const char *sql, const char *id, const char *item)
{
    const char *values[] = {id, item};
    PGresult *result = NULL;
    if (PQstatus(db) == CONNECTION_OK)
        result = PQexecParams(db, sql, item ? 2 : 0, NULL, values, NULL, NULL, 0);
    bool ok = PQresultStatus(result) == PGRES_COMMAND_OK;
    if (!ok) {
        const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE), *text = PQerrorMessage(db);
        printf("%s %s %s %.*s\n", strcmp(sql, "COMMIT") ? "fail" : "info", id, state ? state : "connection",
               (int)strcspn(text, "\n"), text);
    }
    PQclear(result);
    return ok;
}

static void *client(void *unused)
{
    const char *sql = hardened ? UPSERT : INSERT;
    PGconn *db = NULL;
    for (long long number = next++;; usleep(250000)) {
        char id[24];
        snprintf(id, sizeof id, "%lld", number);
        printf("invoke %s\n", id);
        if (!db)
            db = PQconnectdb(hardened ? HARDENED : DOCUMENTED); /* the hosts come from PGHOST */
        bool ok = execute(db, "BEGIN", id, NULL) && execute(db, sql, id, "1") && execute(db, sql, id, "2") &&
                  execute(db, "COMMIT", id, NULL);
        if (ok) {
            printf("ok %s\n", id);
        } else {
            PQfinish(db);
            db = NULL;
        }
        if (ok || !hardened)
            number = next++;
    }
    return unused;
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        fprintf(stderr, "usage: %s documented|hardened FIRST_ID CLIENTS\n", argv[0]);
        return 64;
    }
    hardened = !strcmp(argv[1], "hardened");
    next = atoll(argv[2]);
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (int clients = atoi(argv[3]); clients > 0; clients--) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, client, NULL))
            return 1;
    }
    pause();
}

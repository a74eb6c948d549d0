"""How clients find the primary: libpq, HAProxy, PgBouncer and Outlast's own TCP proxy."""

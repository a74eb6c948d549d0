"""How clients find the primary: libpq, HAProxy and PgBouncer."""

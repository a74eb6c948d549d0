// Places orders through pgjdbc and HikariCP.
// Usage: java Orders documented|hardened|one-host|blind-retry FIRST_ID CLIENTS

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.StringJoiner;
import java.util.concurrent.atomic.AtomicLong;

public final class Orders {
    static final String INSERT = "INSERT INTO outlast_orders (id, item) VALUES (?, ?)";
    static final String UPSERT = "INSERT INTO outlast_orders VALUES (?, ?, true)"
        + " ON CONFLICT (id, item) WHERE keyed DO UPDATE SET keyed = true";

    static void documented(HikariConfig config) {
        // begin documented settings
        config.addDataSourceProperty("targetServerType", "primary"); // pgjdbc, "Connection Fail-over"
        config.addDataSourceProperty("socketTimeout", "30");         // HikariCP, "Rapid Recovery"
        // end of settings
    }

    static void hardened(HikariConfig config) {
        // begin hardened settings
        config.addDataSourceProperty("targetServerType", "primary");
        config.addDataSourceProperty("hostRecheckSeconds", "1");
        config.addDataSourceProperty("connectTimeout", "2"); // seconds, per host
        config.addDataSourceProperty("socketTimeout", "4");  // longer than your slowest query
        config.addDataSourceProperty("loginTimeout", "10");  // all hosts together
        config.setConnectionTimeout(2000); // also caps the pool's reconnect backoff
        config.setValidationTimeout(1000);
        // end of settings
    }

    static void place(HikariDataSource pool, String sql, long id) throws SQLException {
        try (Connection db = pool.getConnection(); PreparedStatement insert = db.prepareStatement(sql)) {
            db.setAutoCommit(false);
            for (int item = 1; item <= 2; item++) {
                insert.setLong(1, id);
                insert.setInt(2, item);
                insert.executeUpdate();
            }
            db.commit();
        }
    }

    static boolean attempt(HikariDataSource pool, String sql, long id) {
        System.out.println("invoke " + id);
        try {
            place(pool, sql, id);
            System.out.println("ok " + id);
            return true;
        } catch (SQLException error) {
            String kind = error.getSQLState() != null ? error.getSQLState() : error.getClass().getSimpleName();
            String text = String.valueOf(error.getMessage()).replace('\n', ' ');
            System.out.println((kind.equals("25006") ? "fail " : "info ") + id + " " + kind + " " + text);
            return false;
        }
    }

    static String url(boolean firstHostOnly) {
        String[] hosts = System.getenv("PGHOST").split(","), ports = System.getenv("PGPORT").split(",");
        StringJoiner url = new StringJoiner(",", "jdbc:postgresql://", "/" + System.getenv("PGDATABASE"));
        for (int i = 0; i < (firstHostOnly ? 1 : hosts.length); i++) {
            url.add(hosts[i] + ":" + ports[i % ports.length]);
        }
        return url.toString();
    }

    public static void main(String[] args) {
        String settings = args[0], sql = settings.equals("hardened") ? UPSERT : INSERT;
        boolean retries = settings.equals("hardened") || settings.equals("blind-retry");
        AtomicLong next = new AtomicLong(Long.parseLong(args[1]));
        int clients = Integer.parseInt(args[2]);

        HikariConfig config = new HikariConfig();
        config.setJdbcUrl(url(settings.equals("one-host")));
        config.setUsername(System.getenv("PGUSER")); // pgjdbc reads the password from PGPASSFILE
        config.setMaximumPoolSize(clients);
        config.setInitializationFailTimeout(-1);
        if (System.getenv("OUTLAST_POOLER") != null) config.addDataSourceProperty("prepareThreshold", "0");
        if (settings.equals("documented")) documented(config);
        if (retries) hardened(config);
        HikariDataSource pool = new HikariDataSource(config);

        for (int client = 0; client < clients; client++) {
            new Thread(() -> {
                try {
                    for (long id = next.getAndIncrement(); ; Thread.sleep(250)) {
                        if (attempt(pool, sql, id) || !retries) id = next.getAndIncrement();
                    }
                } catch (InterruptedException stopped) {
                    Thread.currentThread().interrupt();
                }
            }).start();
        }
    }
}

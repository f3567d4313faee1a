import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;

/**
 * Commits with JDBC, and finds out the outcome if the answer is lost. Needs lost_commit.sql.
 *
 * <p>Try it: java -cp postgresql.jar LostCommit.java JDBC_URL "INSERT ..."
 */
public final class LostCommit {
    /** The transaction may have been committed. Do not repeat it. Call {@link #outcome} later with the token. */
    public static final class OutcomeUnknownException extends Exception {
        public final String token;

        OutcomeUnknownException(String token, SQLException cause) {
            super("the outcome of transaction " + token + " is unknown", cause);
            this.token = token;
        }
    }

    /** Commits the transaction. If this throws an SQLException, it was not committed. */
    public static void commit(Connection connection, DataSource source) throws SQLException, OutcomeUnknownException {
        String token;
        try (var statement = connection.prepareStatement("SELECT lost_commit.token()");
                var row = statement.executeQuery()) {
            row.next();
            token = row.getString(1);
        }
        try {
            connection.commit();
        } catch (SQLException error) {
            switch (token == null ? "aborted" : outcome(source, token, Duration.ofMinutes(1))) {
                case "committed" -> {}
                case "aborted" -> throw error;
                default -> throw new OutcomeUnknownException(token, error);
            }
        }
    }

    /** Returns "committed", "aborted" or "unknown". Waits for a new primary and for the end of the transaction. */
    public static String outcome(DataSource source, String token, Duration patience) {
        long deadline = System.nanoTime() + patience.toNanos();
        while (System.nanoTime() - deadline < 0) {
            try (var connection = source.getConnection();
                    var statement = connection.prepareStatement("SELECT lost_commit.outcome(?)")) {
                connection.setAutoCommit(true);
                statement.setString(1, token);
                var row = statement.executeQuery();
                row.next();
                if (!row.getString(1).equals("in progress")) {
                    return row.getString(1);
                }
            } catch (SQLException error) {
                System.err.println("asking again: " + error.getMessage());
            }
            try {
                Thread.sleep(200);
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
                break;
            }
        }
        return "unknown";
    }

    public static void main(String[] arguments) throws SQLException {
        var source = new PGSimpleDataSource();
        source.setUrl(arguments[0]);
        try (var connection = source.getConnection(); var statement = connection.createStatement()) {
            connection.setAutoCommit(false);
            statement.execute(arguments[1]);
            try {
                commit(connection, source);
                System.out.println("committed");
            } catch (SQLException error) {
                System.out.println("aborted");
            } catch (OutcomeUnknownException error) {
                System.out.println("unknown");
            }
        }
    }
}

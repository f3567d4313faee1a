import java.sql.DriverManager;
import java.sql.SQLException;

/** Sessions that write with JDBC and always reconnect. Arguments: URL, number of sessions. */
public class Writer {
    public static void main(String[] arguments) {
        for (int number = 0; number < Integer.parseInt(arguments[1]); number++) {
            int session = number;
            new Thread(() -> write(arguments[0], session)).start();
        }
    }

    static void write(String url, int session) {
        while (true) {
            try (var connection = DriverManager.getConnection(url); var statement = connection.createStatement()) {
                while (true) {
                    var rows = statement.executeQuery("INSERT INTO driven DEFAULT VALUES RETURNING id");
                    rows.next();
                    System.out.println(session + " " + rows.getString(1));
                    pause();
                }
            } catch (SQLException error) {
                System.out.println(session + " error " + error.toString().replace('\n', ' '));
                pause();
            }
        }
    }

    static void pause() {
        java.util.concurrent.locks.LockSupport.parkNanos(500_000_000);
    }
}

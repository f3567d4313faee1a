// Sessions that write with node-pg and always reconnect. Arguments: URI, number of sessions.
// The pool has the settings of docs/connect.md.
const { Pool } = require("pg");
const { setTimeout: sleep } = require("node:timers/promises");

async function write(uri, session) {
  const pool = new Pool({
    connectionString: `${uri}&uselibpqcompat=true`,
    connectionTimeoutMillis: 5000,
    query_timeout: 10000,
  });
  pool.on("error", () => {});
  for (;;) {
    try {
      const { rows } = await pool.query("INSERT INTO driven DEFAULT VALUES RETURNING id");
      console.log(`${session} ${rows[0].id}`);
    } catch (error) {
      console.log(`${session} error ${error.message}`);
    }
    await sleep(500);
  }
}

for (let session = 0; session < Number(process.argv[3]); session++) write(process.argv[2], session);

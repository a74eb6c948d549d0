// Places orders through node-postgres. Usage: node with_pg.cjs documented|hardened FIRST_ID CLIENTS
"use strict";
const { Pool } = require("pg");
const { setTimeout: sleep } = require("node:timers/promises");

const INSERT = "INSERT INTO outlast_orders (id, item) VALUES ($1, $2)";
const UPSERT = `INSERT INTO outlast_orders VALUES ($1, $2, true)
  ON CONFLICT (id, item) WHERE keyed DO UPDATE SET keyed = true`;

const ports = process.env.PGPORT.split(",");
const servers = process.env.PGHOST.split(",").map((host, i) => ({ host, port: Number(ports[i % ports.length]) }));

// An "error" event without a listener crashes the process, whether the connection is idle or checked out.
function createPool(config) {
  const log = (error) => console.error(`connection lost: ${error.message}`);
  return new Pool(config).on("error", log).on("connect", (db) => db.on("error", log));
}

async function order(db, sql, id) {
  await db.query("BEGIN");
  for (const item of [1, 2]) await db.query(sql, [id, item]);
  await db.query("COMMIT");
}

function documented() {
  // begin documented settings
  const pool = createPool(servers[0]); // pg takes a single host
  return async (id) => {
    const db = await pool.connect();
    try {
      await order(db, INSERT, id);
    } catch (error) {
      await db.query("ROLLBACK");
      throw error;
    } finally {
      db.release();
    }
  };
  // end of settings
}

function hardened() {
  // begin hardened settings
  const timeouts = { connectionTimeoutMillis: 2000, query_timeout: 4000 };
  const pools = servers.map((server) => createPool({ ...server, ...timeouts }));
  let current = 0;
  return async (id) => {
    const tried = current;
    let db;
    try {
      db = await pools[tried].connect();
      await order(db, UPSERT, id);
      db.release();
    } catch (error) {
      db?.release(true); // destroy it: it may be dead or read-only
      if (current === tried) current = (tried + 1) % pools.length;
      throw error;
    }
  };
  // end of settings
}

const [settings, firstId, clients] = process.argv.slice(2);
const retries = settings === "hardened";
const place = retries ? hardened() : documented();
let next = Number(firstId);

async function attempt(id) {
  console.log(`invoke ${id}`);
  try {
    await place(id);
    console.log(`ok ${id}`);
    return true;
  } catch (error) {
    const kind = error.code ?? (/timeout/.test(error.message) ? "timeout" : "connection");
    console.log(`${kind === "25006" ? "fail" : "info"} ${id} ${kind} ${error.message}`);
    return false;
  }
}

async function client() {
  for (let id = next++; ; await sleep(250)) {
    if ((await attempt(id)) || !retries) id = next++;
  }
}

for (let i = 0; i < Number(clients); i++) client();

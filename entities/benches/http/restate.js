// The tally of the benchmark as a virtual object of Restate: node restate.js NODE_MODULES PORT

const { createServer } = require("node:http2");
const { createRequire } = require("node:module");

const [modules, port] = process.argv.slice(2);
const restate = createRequire(`${modules}/`)("@restatedev/restate-sdk");

/** @typedef {{count: number, note: string}} State */

/** @param {{get(key: string): Promise<State | null>, set(key: string, state: State): void}} context @param {number} added */
async function add(context, added) {
  const count = ((await context.get("state"))?.count ?? 0) + added;
  context.set("state", { count, note: "n".repeat(79) });
  return count;
}

const services = [restate.object({ name: "tally", handlers: { add } })];
createServer(restate.createEndpointHandler({ services })).listen(Number(port), "127.0.0.1");

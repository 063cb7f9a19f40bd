// The tally of the benchmark as a Durable Object. Its output gate holds each answer until the write is on the disk.

/** @typedef {{count: number, note: string}} State */
/** @typedef {{get(key: string): State | undefined, put(key: string, state: State): void}} Values */

export class Tally {
  /** @param {{storage: {kv: Values}}} context */
  constructor(context) {
    this.values = context.storage.kv;
  }

  /** @param {Request} request */
  async fetch(request) {
    const added = await request.json();
    const count = (this.values.get("state")?.count ?? 0) + added;
    this.values.put("state", { count, note: "n".repeat(79) });
    return Response.json(count);
  }
}

export default {
  /** @param {Request} request @param {{tallies: {getByName(key: string): Tally}}} bindings */
  fetch: (request, { tallies }) => tallies.getByName(new URL(request.url).pathname).fetch(request),
};

// Binds `distribution` to the services of another node, for `--connect`. Callbacks run in this program.
//
// The other node forgets a subscription when it restarts, or when it cannot reach this program for a while. So mod.rs has each one checked every
// second. One that is gone begins again, and its function first gets an event that marks what it may have missed.

/**
 * @typedef {(error: any, value?: any) => void} Callback
 * @typedef {{end: string, check?: string, marks?: (args: any[]) => object[]}} Kind how something is ended and checked that lasts on the other
 *   node, and the events that its function gets when it begins again
 * @typedef {{gid: string, service: string, method: string, kind: Kind, args: any[], follower: Function, name: unknown, isLost: boolean,
 *   timer?: ReturnType<typeof setTimeout>}} Lasting
 */

(/** @param {{ip: string, port: number}} node @param {boolean} stays whether a subscription keeps the program running */ function (node, stays) {
  /** @type {any} */
  const real = globalThis;
  const here = real.distribution;

  /**
   * @param {string} gid
   * @param {string} service
   * @param {string} method
   * @param {unknown[]} args
   * @returns {Promise<[any, any]>}
   */
  const ask = (gid, service, method, args) =>
    new Promise((done) => here.local.comm.send(args, { node, gid, service, method }, /** @type {Callback} */ (error, value) => done([error, value])));

  // ---- what lasts on the other node ----

  const gap = { event: 'gap', missed: null, sid: null };
  const reset = { event: 'reset' };
  /** @type {Map<string, Kind>} */
  const kinds = new Map([
    ['topics.subscribe', { end: 'unsubscribe', check: 'follows', marks: (/** @type {any[]} */ args) => (args[2]?.presence ? [gap, reset] : [gap]) }],
    ['topics.track', { end: 'untrack' }],
    ['maps.watch', { end: 'unwatch', check: 'follows', marks: () => [reset] }],
    ['membership.subscribe', { end: 'unsubscribe', check: 'follows', marks: () => [{ event: 'lagged', missed: null }] }],
    ['gossip.at', { end: 'del', check: 'list' }],
  ]);
  /** What the code has started, by the call that ends it. The code knows each by its first name. @type {Map<string, Lasting>} */
  const started = new Map();
  /** @param {unknown[]} parts the group, the service, the method that ends it, and the name */
  const keyOf = (...parts) => JSON.stringify(parts);
  let lent = 0;

  /**
   * Returns false only if the other node has said that it lacks something.
   * @param {Lasting} lasting
   */
  const isThere = async ({ gid, service, kind, name }) => {
    const [error, answer] = await ask(gid, service, String(kind.check), kind.check === 'list' ? [] : [name]);
    if (error instanceof Error) return error.name !== 'UnknownGroup';
    return kind.check === 'list' ? Object.hasOwn(answer, String(name)) : answer;
  };

  /**
   * @param {string} key
   * @param {Lasting} lasting
   */
  const resume = async (key, lasting) => {
    const { gid, service, method, kind, args, follower } = lasting;
    if (!lasting.isLost) {
      lasting.isLost = true;
      console.warn(`${node.ip}:${node.port} has lost ${gid}.${service}.${method}, for example by a restart; it begins again once the node takes it`);
      for (const event of kind.marks?.(args) ?? []) follower({ ...event });
    }
    const [error, name] = await ask(gid, service, method, args);
    if (error instanceof Error) return;
    Object.assign(lasting, { name, isLost: false });
    if (!started.has(key)) await ask(gid, service, kind.end, [name]);
  };

  /** @param {string} key */
  const check = async (key) => {
    const lasting = started.get(key);
    if (lasting && (lasting.isLost || !(await isThere(lasting))) && started.has(key)) await resume(key, lasting);
  };

  /** The checks under way. @type {Set<string>} */
  const checking = new Set();
  const checkAll = () => {
    for (const [key, { kind }] of started) {
      if (!kind.check || checking.has(key)) continue;
      checking.add(key);
      check(key).finally(() => checking.delete(key));
    }
  };

  /** @param {Lasting} lasting */
  const noteStart = (lasting) => {
    const { gid, service, method, kind, name } = lasting;
    // a pending timer keeps the program running
    if (stays && (method === 'watch' || `${service}.${method}` === 'topics.subscribe')) lasting.timer = setInterval(() => {}, 1e9);
    started.set(keyOf(gid, service, kind.end, name), lasting);
    if (method !== 'track') lent++;
  };

  real[Symbol.for('chinwag.check')] = checkAll;
  real[Symbol.for('chinwag.end')] = async () => {
    const all = [...started.values()];
    started.clear();
    await Promise.all(all.map(({ gid, service, kind, name }) => ask(gid, service, kind.end, [name])));
    return lent;
  };

  // ---- calls ----

  // What keeps a function gets a stub of it, so that the function keeps its variables in this program. The numbers are those of arguments
  // that are functions, or objects of functions.
  const kept = new Map([['routes.put', 0], ['groups.put', 0], ['membership.subscribe', 0], ['gossip.at', 1], ['topics.subscribe', 1], ['maps.watch', 1]]);
  /** @param {unknown} value */
  const stub = (value) => (typeof value === 'function' ? here.util.wire.createRPC(value) : value);
  /** @param {unknown} value */
  const stubs = (value) =>
    value !== null && typeof value === 'object' ? Object.fromEntries(Object.entries(value).map(([key, member]) => [key, stub(member)])) : stub(value);

  /** The calls that wait until the other node has answered the last put of their group. @type {Map<string, (() => void)[]>} */
  const putting = new Map();

  /**
   * Returns the callback of a put, which first lets the calls on that group go on.
   * @param {string} gid
   * @param {Callback} callback
   * @returns {Callback}
   */
  const holdCalls = (gid, callback) => {
    /** @type {(() => void)[]} */
    const waiting = [];
    if (gid !== 'local') putting.set(gid, waiting);
    return (error, value) => {
      if (putting.get(gid) === waiting) putting.delete(gid);
      for (const call of waiting) call();
      callback(error, value);
    };
  };

  /**
   * @param {string} gid
   * @param {string} service
   * @param {string} method
   */
  const remoteMethod = (gid, service, method) =>
    /** @param {any[]} args */
    function call(...args) {
      if (putting.has(gid)) return void putting.get(gid)?.push(() => call(...args));
      const index = kept.get(`${service}.${method}`) ?? -1;
      const isCallback = typeof args.at(-1) === 'function' && (args.length - 1 > index || typeof args[index] !== 'function');
      /** @type {Callback} */
      const given = isCallback ? args.pop() : () => {};
      const follower = args[index];
      if (index in args) args[index] = stubs(follower);
      const kind = kinds.get(`${service}.${method}`);
      const key = typeof args[0] === 'string' ? keyOf(gid, service, method, args[0]) : '';
      const ended = started.get(key);
      const put = `${gid}.${service}.${method}` === 'local.groups.put' ? (args[0]?.gid ?? args[0]) : undefined;
      let callback = given;
      if (kind) {
        callback = (error, name) => {
          if (!(error instanceof Error)) noteStart({ gid, service, method, kind, args, follower, name, isLost: false });
          given(error, name);
        };
      } else if (ended) {
        const [firstName] = args.splice(0, 1, ended.name);
        clearInterval(ended.timer);
        started.delete(key);
        callback = (error) => (error instanceof Error && error.name !== 'NotFound' ? given(error) : given(error instanceof Error ? null : error, firstName));
      } else if (typeof put === 'string') {
        callback = holdCalls(put, given);
      }
      here.local.comm.send(args, { node, gid, service, method }, callback);
    };

  // ---- names ----

  // what `await`, JSON and printing look up on any object is not a service or method of the other node
  const inherited = new Set(['then', 'toJSON', 'toString', 'valueOf']);

  /**
   * Returns an object that has every name. It keeps what it has made and what code assigns, so a script can replace a method.
   * @param {object} own
   * @param {(name: string) => unknown} make
   */
  const lookup = (own, make) => {
    const made = new Map();
    return new Proxy(own, {
      get: (_, key) => {
        if (typeof key !== 'string' || Object.hasOwn(own, key) || inherited.has(key)) return Reflect.get(own, key);
        if (!made.has(key)) made.set(key, make(key));
        return made.get(key);
      },
    });
  };

  /** @param {string} gid */
  const group = (gid) => lookup({}, (service) => lookup({}, (method) => remoteMethod(gid, service, method)));
  /** @param {Callback} [callback] */
  const start = (callback) => {
    if (typeof callback === 'function') callback(null);
  };
  real.distribution = lookup({ node: { config: node, start }, util: here.util }, group);
  real.nodeConfig = node;
  real.require = real.require.providing(real.distribution, node);
})

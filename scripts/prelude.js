// The environment of shipped code. The engine evaluates this file once, before any shipped code. Only this file can
// reach `host`, which are the functions in host_functions.rs. It returns the functions that the engine calls.
(function (host, config, assigned) {
  'use strict';
  const global = globalThis;
  // this file keeps the originals, because shipped code can replace the globals
  const {
    apply, construct, get: reflectGet, has: reflectHas, defineProperty: reflectDefine, deleteProperty, ownKeys,
    getOwnPropertyDescriptor, getPrototypeOf,
  } = Reflect;
  const { create, defineProperty, getOwnPropertyNames, hasOwn } = Object;
  const { isArray } = Array;
  const { stringify } = JSON;
  const textOf = Function.prototype.toString;
  const resolve = Promise.resolve.bind(Promise);
  const then = Promise.prototype.then;
  const weakGet = WeakMap.prototype.get;
  const weakSet = WeakMap.prototype.set;
  const wellFormed = String.prototype.toWellFormed;
  // a simulation has a time of day of its own
  if (host.now() !== undefined) {
    const RealDate = Date;
    const now = () => host.now();
    const SimulatedDate = function Date(...args) {
      if (!new.target) return new RealDate(now()).toString();
      return construct(RealDate, args.length === 0 ? [now()] : args, new.target);
    };
    SimulatedDate.prototype = RealDate.prototype;
    for (const [name, value] of [['now', now], ['parse', RealDate.parse], ['UTC', RealDate.UTC]]) {
      defineProperty(SimulatedDate, name, { value, writable: true, enumerable: false, configurable: true });
    }
    defineProperty(RealDate.prototype, 'constructor', { value: SimulatedDate });
    defineProperty(global, 'Date', { value: SimulatedDate });
    if (global.performance) {
      const start = now();
      defineProperty(global, 'performance', { value: { timeOrigin: start, now: () => now() - start } });
    }
  }
  const isoDate = Date.prototype.toISOString;
  const dateTime = Date.prototype.getTime;
  const BigIntOf = BigInt;
  const DateOf = Date;
  const stackOf = getOwnPropertyDescriptor(Error.prototype, 'stack').get;
  // an object of each class that `arguments` can have, and one around each kind of primitive value
  const samples = {
    arguments: [(function () { return arguments; })(), Function('return arguments')()],
    boxed: [Object(0), Object(''), Object(true), Object(0n), Object(Symbol())],
  };
  const errors = { __proto__: null, Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError };

  // The prompt and shipped code have an `Error` each, and can share the services of a group. An error that comes from the other
  // side is an instance of `Error`, too.
  const { isError } = Error;
  const isInstance = Function.prototype[Symbol.hasInstance];
  defineProperty(Error, Symbol.hasInstance, {
    value: { hasInstance(value) { return apply(isInstance, this, [value]) || (this === errors.Error && isError(value)); } }.hasInstance,
  });
  // whether the code is a script of the node's owner
  let isOwned = false;
  // callbacks of pending calls and timers, by number, and functions that createRPC registered, by name
  const callbacks = create(null);
  const timers = create(null);
  const registered = create(null);
  // the paths of native functions, and the targets of the methods below, which are sent as stubs
  const paths = new WeakMap();
  const natives = create(null);
  const stubs = new WeakMap();
  // the text of functions that stand for another function
  const texts = new WeakMap();
  const sourceOf = (func) => {
    const text = apply(weakGet, texts, [func]);
    return text === undefined ? apply(textOf, func, []) : text;
  };

  // shipped code can make QuickJS call a function of its own for every error, by these two properties of `Error`
  const traceLimit = getOwnPropertyDescriptor(Error, 'stackTraceLimit');
  const tracePreparer = getOwnPropertyDescriptor(Error, 'prepareStackTrace');
  // whether QuickJS compiled the function, from text
  const lineOf = getOwnPropertyDescriptor(Function.prototype, 'lineNumber').get;
  // what the text of a function says about its parameters
  const shapes = new WeakMap();

  const defineHidden = (object, name, value) =>
    defineProperty(object, name, { value, writable: true, enumerable: false, configurable: true });

  // QuickJS does not say which function is missing, nor which object is undefined. So the name that the owner's code has last missed in
  // a built-in object is kept until its turn ends, and shown with such an error.
  let missed;
  const miss = (path, key) => { if (isOwned && typeof key === 'string' && key !== 'then') missed = { path, key }; };
  const notingMisses = (path, object) => Object.setPrototypeOf(object, new Proxy({}, {
    get: (inherited, key, self) => reflectHas(inherited, key) ? reflectGet(inherited, key, self) : miss(path, key),
  }));
  // the names of the services that the owner's code has put on groups
  const putOnGroups = create(null);
  const explainMissed = (error) => {
    if (!missed || error.name !== 'TypeError') return '';
    if (!/^not a (function|constructor)$|^cannot (read|set) property .* of undefined$/.test(error.message)) return '';
    const { path, key } = missed;
    const gid = /^distribution\.([^.]+)$/.exec(path)?.[1];
    const isOnMembers = gid && gid !== 'local' && (putOnGroups[key] || host.services('local', key));
    if (!isOnMembers) return ` (there is no ${path}.${key})`;
    return ` (there is no ${path}.${key}: routes.put gives each member a service of its own; call distribution.local.${key}, ` +
      `or all members by ${path}.comm.send)`;
  };

  // ---- closing the server ----

  // The course's programs close a leftover server before they start their node, and go on calling other nodes after their last close. So
  // when the owner's code closes the server, the node stops only after the calls and timeouts that follow from there, and not at all if
  // they lead to `node.start`. This has their numbers while the server is closed.
  let afterClose;
  // whether the code that runs follows from the close; the jobs of promises run before the next callback does
  let followsClose = false;
  const holdStop = (number) => { if (followsClose) afterClose.add(number); };
  const releaseStop = (number) => {
    if (!afterClose?.delete(number)) return false;
    const stopIfDone = () => { if (afterClose?.size === 0) host.call('local', 'status', 'stop', [], 0); };
    if (afterClose.size === 0) timers[host.startTimer(0, false)] = [stopIfDone, [], false];
    return true;
  };

  // ---- calls ----

  // where the owner's code made the calls whose replies were these errors: a reply has no place of its own
  const origins = new WeakMap();
  const noting = (callback, made) => (error, value) => {
    if (error !== null && typeof error === 'object') {
      apply(weakSet, origins, [error, made]);
      // that of a group is a map from members to their errors
      for (const key of getOwnPropertyNames(error)) {
        const member = getOwnPropertyDescriptor(error, key).value;
        if (member !== null && typeof member === 'object') apply(weakSet, origins, [member, made]);
      }
    }
    callback(error, value);
  };
  // a function in the last position is the callback, except where the method itself takes a function there
  const functionAt = (service, method) => service === 'gossip' && method === 'at' ? 1
    : service === 'membership' && method === 'subscribe' ? 0 : -1;
  // The groups that the owner's code is putting on this node. A script can use such a group on its next line: the calls on it wait
  // until the node has it. Shipped code cannot, because a call that waits would be made with the rights of another caller.
  const putting = create(null);
  const put = (args) => {
    const given = typeof args[args.length - 1] === 'function' ? noting(args.pop(), new errors.Error()) : () => {};
    const config = typeof args[0] === 'object' ? args[0] : { gid: args[0] };
    const gid = config?.gid;
    const callback = host.nextNumber();
    host.call('local', 'groups', 'put', args, callback);
    holdStop(callback);
    if (typeof gid !== 'string' || gid === 'local') return void (callbacks[callback] = given);
    const entry = putting[gid] ??= { puts: 0, calls: [] };
    entry.puts++;
    entry.config = config;
    callbacks[callback] = (error, value) => {
      if (--entry.puts === 0) {
        delete putting[gid];
        // one that throws must not keep the others from being made
        for (const call of entry.calls) apply(then, resolve(), [call]);
        if (entry.calls.length) return void apply(then, resolve(), [() => given(error, value)]);
      }
      given(error, value);
    };
  };
  const method = (gid, service, name, taken = functionAt(service, name)) => {
    const call = (...args) => {
      if (putting[gid]) return void putting[gid].calls.push(() => call(...args));
      if (isOwned && gid === 'local' && service === 'groups' && name === 'put') return put(args);
      if (isOwned && service === 'routes' && name === 'put' && typeof args[1] === 'string') putOnGroups[args[1]] = true;
      let callback = 0;
      const last = args.length - 1;
      if (typeof args[last] === 'function' && last > taken) {
        callback = host.nextNumber();
        const given = args.pop();
        callbacks[callback] = isOwned ? noting(given, new errors.Error()) : given;
      }
      try {
        host.call(gid, service, name, args, callback);
      } catch (error) {
        delete callbacks[callback];
        throw error;
      }
      if (callback) holdStop(callback);
    };
    apply(weakSet, stubs, [call, [gid, service, name]]);
    return call;
  };

  // an object whose members are looked up each time, because groups and services come and go. A member's name may be one
  // that every object inherits, such as `constructor`, so listed names and own names come before inherited ones. Code can
  // add names, but it cannot replace what is listed, even before it is, or what the object begins with
  const lookups = new WeakMap();
  const lookup = (path, list, make, own, added, provide = () => {}, otherwise = () => {}) => {
    const target = own || added || {};
    const fixed = create(null);
    if (own) for (const key of ownKeys(own)) fixed[key] = true;
    const listed = (object, key) => typeof key === 'string' && !fixed[key] && list(key);
    const checkOpen = (key) => {
      if (typeof key === 'string' && (fixed[key] || list(key))) {
        throw new errors.TypeError(`${path}.${key} is built in, and code cannot replace it`);
      }
    };
    const proxy = new Proxy(target, {
      // all code shares these objects
      setPrototypeOf: () => false,
      preventExtensions: () => false,
      get: (object, key, self) => {
        if (listed(object, key)) return make(key);
        provide(key);
        return reflectHas(object, key) ? reflectGet(object, key, self) : otherwise(key) ?? miss(path, key);
      },
      has: (object, key) => {
        if (listed(object, key)) return true;
        provide(key);
        return reflectHas(object, key);
      },
      ownKeys: (object) => {
        const found = ownKeys(object);
        const more = list();
        for (let i = 0; i < more.length; i++) {
          if (!hasOwn(object, more[i])) defineProperty(found, found.length, { value: more[i] });
        }
        return found;
      },
      getOwnPropertyDescriptor: (object, key) => {
        if (!listed(object, key)) return getOwnPropertyDescriptor(object, key);
        return { value: make(key), writable: true, enumerable: true, configurable: true };
      },
      set: (object, key, value) => {
        checkOpen(key);
        host.keepsState();
        return reflectDefine(object, key, { value, writable: true, enumerable: true, configurable: true });
      },
      defineProperty: (object, key, property) => {
        checkOpen(key);
        host.keepsState();
        return reflectDefine(object, key, property);
      },
      deleteProperty: (object, key) => {
        checkOpen(key);
        return deleteProperty(object, key);
      },
    });
    apply(weakSet, lookups, [proxy, true]);
    return proxy;
  };
  // a group that is being put will have the services that every group has
  const listedAs = (gid) => putting[gid] && !host.groups(gid) ? 'all' : gid;
  // The owner's code can replace a method for its own calls, as tests do to count them. Other callers still reach the node's method.
  const replaced = create(null);
  const methodsOf = (gid, name, list, make) => {
    const path = `distribution.${gid}.${name}`;
    const listing = lookup(path, list, (key) => replaced[`${path}.${key}`] ?? make(key));
    if (!isOwned) return listing;
    const isMethod = (key) => typeof key === 'string' && list(key);
    const replace = (key, value) => { replaced[`${path}.${key}`] = value; return true; };
    const replaceable = new Proxy(listing, {
      set: (_, key, value) => isMethod(key) ? replace(key, value) : Reflect.set(listing, key, value),
      defineProperty: (_, key, property) => isMethod(key) && 'value' in property ? replace(key, property.value) : reflectDefine(listing, key, property),
      deleteProperty: (_, key) => isMethod(key) ? delete replaced[`${path}.${key}`] : deleteProperty(listing, key),
    });
    apply(weakSet, lookups, [replaceable, true]);
    return replaceable;
  };
  const service = (gid, name) => methodsOf(gid, name, (key) => host.methods(listedAs(gid), name, key), (key) => method(gid, name, key));
  // What code assigns to `distribution[gid]` is kept with the group, in an object that shipped code and the prompt share, unless
  // the node takes code from callers with fewer rights than its owner. The node's own services cannot be replaced in this way.
  const opened = create(null);
  // the functions that make services of groups, by the names of the services, and what they have made, by the object of the
  // group; no group has the empty name
  if (!assigned['']) assigned[''] = { makers: create(null), made: new WeakMap() };
  const { makers, made } = assigned[''];
  const distribute = (name, make) => {
    if (typeof name !== 'string' || typeof make !== 'function') throw new errors.TypeError('distribute takes a name and a function');
    host.keepsState();
    makers[name] = make;
  };
  // makes a service of a group, and makes it again once the group is put again or the service has another maker; what code has
  // assigned itself stays
  const provide = (gid, own, name) => {
    const make = makers[name];
    let services = apply(weakGet, made, [own]);
    if (!services) apply(weakSet, made, [own, services = create(null)]);
    const last = services[name];
    const version = host.configured(gid);
    if (hasOwn(own, name)) {
      if (!last || getOwnPropertyDescriptor(own, name).value !== last.service) return;
      if (last.make === make && last.version === version) return;
    }
    const service = make({ ...(putting[gid]?.config ?? host.configuration(gid)), gid });
    defineProperty(own, name, { value: service, writable: true, enumerable: true, configurable: true });
    services[name] = { make, version, service };
  };
  // the services that a group has unless code has one of the same name, with the place of the function that each method takes
  const fallbacks = {
    __proto__: null,
    topics: { publish: -1, publishEach: -1, subscribe: 1, follows: -1, unsubscribe: -1, track: -1, renew: -1, untrack: -1, present: -1 },
    maps: { set: -1, remove: -1, get: -1, entries: -1, watch: 1, follows: -1, unwatch: -1, export: -1, import: -1 },
    counters: { add: -1, get: -1, remove: -1 },
  };
  const fallback = (gid, name) => {
    const methods = gid === 'local' ? undefined : fallbacks[name];
    const list = (key) => key === undefined ? ownKeys(methods) : hasOwn(methods, key);
    return methods && methodsOf(gid, name, list, (key) => method(gid, name, key, methods[key]));
  };
  const group = (gid) => {
    if (!opened[gid]) {
      const own = assigned[gid] || (assigned[gid] = {});
      const list = (key) => host.services(listedAs(gid), key);
      const find = (key) => { if (typeof key === 'string' && gid !== 'local' && makers[key]) provide(gid, own, key); };
      opened[gid] = lookup(`distribution.${gid}`, list, (key) => service(gid, key), undefined, own, find, (key) => fallback(gid, key));
    }
    return opened[gid];
  };
  const isGroup = (gid) => {
    const found = host.groups(gid) || gid in putting;
    // what was assigned to a group that has been deleted since goes with it
    if (!found && gid !== '') {
      delete opened[gid];
      delete assigned[gid];
    }
    return found;
  };

  const getID = (value) => host.sha256(stringify(value));
  const getNID = (node) => getID({ ip: node.ip, port: node.port });
  const id = {
    getID,
    getNID,
    getSID: (node) => getNID(node).substring(0, 5),
    getMID: (message) => getID([message, DateOf.now(), host.random()]),
    idToNum: (text) => BigIntOf('0x' + text),
    // Each chooses the node that holds a key, from the identifiers of the key and of the nodes. The configuration of a group
    // takes them to other nodes as text, so they use nothing of this file.
    naiveHash: (kid, nids) => [...nids].sort()[Number(BigInt(`0x${kid}`) % BigInt(nids.length))],
    // the first node at or after the place of the key on a ring
    consistentHash: (kid, nids) => {
      const place = (id) => BigInt(`0x${id}`);
      const ring = [...nids].sort((a, b) => (place(a) < place(b) ? -1 : 1));
      return ring.find((nid) => place(nid) >= place(kid)) ?? ring[0];
    },
    // the node that has the highest hash together with the key
    rendezvousHash: (kid, nids) => {
      const weight = (nid) => globalThis.distribution.util.id.getID(kid + nid);
      return nids.reduce((best, nid) => (weight(nid) > weight(best) ? nid : best));
    },
  };
  const createRPC = (func) => {
    if (typeof func !== 'function') throw new errors.TypeError('createRPC takes a function');
    const name = host.register();
    registered[name] = func;
    return host.evaluate(host.stub('local', name, 'call'));
  };
  const toAsync = (func) => {
    if (typeof func !== 'function') throw new errors.TypeError('toAsync takes a function');
    const text = sourceOf(func);
    const answering = (...args) => {
      const callback = args.pop();
      let value;
      try {
        value = func(...args);
      } catch (error) {
        return callback(error);
      }
      return callback(null, value);
    };
    apply(weakSet, texts, [answering, text]);
    defineHidden(answering, 'toString', () => text);
    return answering;
  };

  const server = {
    address: () => ({ address: config.ip, port: config.port, family: config.ip.includes(':') ? 'IPv6' : 'IPv4' }),
    close: (callback) => {
      const closed = (error) => { if (typeof callback === 'function') callback(error || undefined); };
      if (!isOwned) return method('local', 'status', 'stop')(closed);
      afterClose ??= new Set();
      followsClose = true;
      start(false)(closed, 0);
    },
  };
  // the node runs already
  const startNode = (callback) => {
    afterClose = undefined;
    followsClose = false;
    for (const given of isOwned ? [distribution.node.config, global.nodeConfig] : []) {
      if (given !== null && typeof given === 'object') warnOfSettings(given, asStarted);
    }
    if (typeof callback === 'function') callback(null, server);
  };
  const distribution = lookup(
    'distribution',
    (gid) => gid === undefined ? host.groups() : isGroup(gid),
    group,
    {
      node: { config, server, start: startNode },
      util: {
        id,
        serialize: (value) => host.serialize(value),
        deserialize: (text) => host.deserialize(text),
        wire: { createRPC, toAsync },
        distribute,
      },
    },
  );

  // ---- timers ----

  const start = (repeats) => (func, delay, ...args) => {
    if (typeof func !== 'function') throw new errors.TypeError('a timer takes a function');
    const number = host.startTimer(+delay, repeats);
    timers[number] = [func, args, repeats];
    if (!repeats) holdStop(number);
    return number;
  };
  const stop = (number) => {
    if (typeof number !== 'number' || !(number in timers)) return;
    delete timers[number];
    host.stopTimer(number);
    releaseStop(number);
  };

  // ---- require ----

  // the one module is `distribution`, under each name that programs for the JavaScript reference give it; a program's
  // own configuration can name another address than that of the node, which runs already
  const isAdopted = new WeakSet();
  const hasAdopted = isAdopted.has;
  const addAdopted = isAdopted.add;
  const warned = create(null);
  const warnOnce = (text) => {
    if (!warned[text]) console.warn(text);
    warned[text] = true;
  };
  // the keys of a configuration that only the start of a node can use, with their options
  const optionsOfStart = { advertise: '--advertise', membership: '--membership', join: '--join', groups: '--group', tags: '--tag',
    cluster: '--cluster', inZone: '--zone' };
  const warnOfSettings = (given, own) => {
    const { ip = own.ip, port = own.port } = given;
    const remedy = own !== asStarted ? 'name that node in --connect'
      : `to run it there, start chinwag with ${ip === own.ip ? '' : `--ip ${ip} `}--port ${port}`;
    if (ip !== own.ip || port !== own.port) warnOnce(`nodeConfig names ${ip}:${port}, but this node runs at ${own.ip}:${own.port}; ${remedy}`);
    for (const key of ownKeys(optionsOfStart)) {
      if (given[key] === undefined || given[key] === own[key]) continue;
      warnOnce(`nodeConfig.${key} has no effect, because the node runs already; start it with ${optionsOfStart[key]}`);
    }
  };
  // the node's own configuration, before code can change it
  let asStarted;
  const adopt = (given, own) => {
    const isObject = given !== null && typeof given === 'object';
    // a shipped function only gets the module
    if (!isOwned || !isObject) return;
    const actual = own === config ? asStarted : own;
    if (given !== config || own === config) warnOfSettings(given, actual);
    if (given === own || given === config || apply(hasAdopted, isAdopted, [given])) return;
    const { onStart } = given;
    const adopted = { ...given, ip: actual.ip, port: actual.port };
    apply(addAdopted, isAdopted, [given]);
    apply(addAdopted, isAdopted, [adopted]);
    defineHidden(global, 'nodeConfig', adopted);
    if (typeof onStart === 'function') start(false)(() => onStart(server), 0);
  };
  // Some of the course's programs use the module as `distribution`, and others call it to get that. This has what each such module
  // stands for.
  const modules = new WeakMap();
  const callable = (provided, boot) => {
    const traps = {};
    for (const trap of ['get', 'set', 'has', 'ownKeys', 'getOwnPropertyDescriptor', 'defineProperty', 'deleteProperty']) {
      traps[trap] = (_, ...args) => Reflect[trap](provided, ...args);
    }
    const module = new Proxy(boot, traps);
    apply(weakSet, modules, [module, provided]);
    return module;
  };
  const requires = (provided, own) => {
    const boot = (given) => { adopt(given, own); return provided; };
    let module;
    const required = (name) => {
      if (name === '@brown-ds/distribution') return (given) => boot(given);
      if (typeof name === 'string' && /^(.*\/)?distribution(\.js)?$/.test(name)) {
        adopt(global.nodeConfig, own);
        return isOwned ? module ??= callable(provided, boot) : provided;
      }
      const error = new errors.Error(`Cannot find module '${name}'; there is only distribution.js`);
      error.code = 'MODULE_NOT_FOUND';
      throw error;
    };
    // a prompt on another node provides that node's services
    defineHidden(required, 'providing', requires);
    return required;
  };

  // ---- console ----

  const quoted = (text) => {
    const mark = !text.includes("'") ? "'" : !text.includes('"') ? '"' : !text.includes('`') ? '`' : "'";
    let out = '';
    for (const c of text) {
      out += c === '\n' ? '\\n' : c === '\t' ? '\\t' : c === '\r' ? '\\r' : c === '\\' ? '\\\\'
        : c === mark ? '\\' + c : c < ' ' ? '\\x' + c.charCodeAt(0).toString(16).padStart(2, '0').toUpperCase() : c;
    }
    return mark + out + mark;
  };
  const keyText = (key) => typeof key === 'symbol' ? `[${String(key)}]`
    : /^[A-Za-z_$][\w$]*$/.test(key) ? key : quoted(key);
  // the places of a stack that are in the user's code: neither in this file nor in a function of the host
  const placesOf = (error) => {
    const own = getOwnPropertyDescriptor(error, 'stack');
    const stack = own ? own.value : apply(stackOf, error, []);
    if (typeof stack !== 'string') return '';
    let out = '';
    for (const line of stack.split('\n')) {
      // a native function, and what is added before a line of the prompt, have no column
      if (line.includes('chinwag:prelude:') || !/:\d+:\d+\)?$/.test(line)) continue;
      out += '\n' + line.replace(/^ *at (?:<\w+> )?\((.*)\)$/, '    at $1').replace(/(REPL\d+):0:\d+/, '$1:1:1');
    }
    return out;
  };
  const errorText = (error, nested) => {
    const places = placesOf(error);
    const text = `${error.name}: ${error.message}` || 'Error';
    const fields = [];
    for (const key of ownKeys(error)) {
      const { value, enumerable } = getOwnPropertyDescriptor(error, key);
      const isShown = key === 'cause' ? value !== undefined : enumerable && key !== 'name' && key !== 'message' && key !== 'stack';
      if (isShown) fields.push(`  ${enumerable ? keyText(key) : '[cause]'}: ${nested(value).replaceAll('\n', '\n  ')}`);
    }
    const more = fields.length ? ` {\n${fields.join(',\n')}\n}` : '';
    return { text: text + places + more, isBare: !places };
  };
  const mostShown = 100;
  const show = (value, depth, open, deepest) => {
    switch (typeof value) {
      case 'string': return quoted(value);
      case 'number': return Object.is(value, -0) ? '-0' : String(value);
      case 'bigint': return `${value}n`;
      case 'function': {
        const provided = apply(weakGet, modules, [value]);
        if (provided) return show(provided, depth, open, deepest);
        const kind = /^class\b/.test(apply(textOf, value, [])) ? 'class' : 'Function';
        return kind === 'class' ? `[class ${value.name || '(anonymous)'}]`
          : value.name ? `[Function: ${value.name}]` : '[Function (anonymous)]';
      }
      case 'object': break;
      default: return String(value);
    }
    if (value === null) return 'null';
    if (open.includes(value)) return '[Circular *1]';
    if (value instanceof errors.Error) {
      const { text, isBare } = errorText(value, (item) => show(item, depth + 1, [...open, value], deepest));
      return depth && isBare ? `[${text}]` : text;
    }
    if (value instanceof DateOf) return Number.isNaN(apply(dateTime, value, [])) ? 'Invalid Date' : apply(isoDate, value, []);
    if (value instanceof RegExp || value instanceof Boolean || value instanceof Number) return String(value);
    if (value instanceof Promise) return 'Promise { <pending> }';
    const maker = getPrototypeOf(value);
    const name = maker === null ? '[Object: null prototype]' : typeof maker.constructor === 'function' ? maker.constructor.name : 'Object';
    if (depth > deepest) return isArray(value) ? '[Array]' : `[${name}]`;
    const parts = [];
    const inner = [...open, value];
    const nested = (item) => show(item, depth + 1, inner, deepest);
    const list = isArray(value);
    if (list) {
      let holes = 0;
      const flush = () => { if (holes) parts.push(`<${holes} empty item${holes > 1 ? 's' : ''}>`); holes = 0; };
      const shown = Math.min(value.length, mostShown);
      for (let i = 0; i < shown; i++) {
        if (!(i in value)) { holes++; continue; }
        flush();
        parts.push(nested(value[i]));
      }
      flush();
      const more = value.length - shown;
      if (more > 0) parts.push(`... ${more} more item${more > 1 ? 's' : ''}`);
    } else if (value instanceof Map) {
      for (const [key, item] of value) parts.push(`${nested(key)} => ${nested(item)}`);
    } else if (value instanceof Set) {
      for (const item of value) parts.push(nested(item));
    }
    let count = 0;
    for (const key of ownKeys(value)) {
      if (list && (key === 'length' || /^\d+$/.test(String(key)))) continue;
      const own = getOwnPropertyDescriptor(value, key);
      if (!own || !own.enumerable) continue;
      if (++count > mostShown) { parts.push('...'); break; }
      const item = own.get ? (own.set ? '[Getter/Setter]' : '[Getter]') : own.set ? '[Setter]' : nested(own.value);
      parts.push(`${keyText(key)}: ${item}`);
    }
    const sized = value instanceof Map || value instanceof Set ? `${name}(${value.size}) ` : '';
    const before = sized || (list || name === 'Object' ? '' : `${name} `);
    const [left, right] = list ? ['[', ']'] : ['{', '}'];
    if (parts.length === 0) return `${before}${left}${right}`;
    const length = parts.reduce((sum, part) => sum + part.length + 2, before.length);
    if (length <= 76 && !parts.some((part) => part.includes('\n'))) return `${before}${left} ${parts.join(', ')} ${right}`;
    return `${before}${left}\n${parts.map((part) => '  ' + part.replaceAll('\n', '\n  ')).join(',\n')}\n${right}`;
  };
  const inspect = (value, deepest = 2) => {
    const text = show(value, 0, [], deepest);
    return typeof value === 'object' && text.includes('[Circular *1]') ? `<ref *1> ${text}` : text;
  };
  // shows what nobody caught, with the place of the call if it is the error of a reply
  const inspectThrown = (thrown) => {
    const made = apply(weakGet, origins, [thrown]);
    const places = made ? placesOf(made) : '';
    if (!(thrown instanceof errors.Error)) return inspect(thrown) + places;
    if (places && !placesOf(thrown)) {
      reflectDefine(thrown, 'stack', { value: places.slice(1), writable: true, enumerable: false, configurable: true });
    }
    const explained = explainMissed(thrown);
    return explained ? inspect(thrown).replace(/$/m, () => explained) : inspect(thrown);
  };
  const plain = (value) => typeof value === 'string' ? value : inspect(value);
  const format = (args) => {
    let next = 0;
    let out = '';
    if (typeof args[0] === 'string' && args.length > 1) {
      next = 1;
      out = args[0].replace(/%[sdifjoOc%]/g, (mark) => {
        if (mark === '%%') return '%';
        if (next >= args.length) return mark;
        const value = args[next++];
        switch (mark) {
          case '%s': return typeof value === 'object' ? show(value, 0, [], 0) : typeof value === 'bigint' ? `${value}n` : String(value);
          case '%d': return typeof value === 'bigint' ? `${value}n` : typeof value === 'object' ? 'NaN' : String(Number(value));
          case '%i': return String(parseInt(value, 10));
          case '%f': return String(parseFloat(value));
          case '%j': return stringify(value);
          case '%c': return '';
          default: return inspect(value);
        }
      });
    }
    for (; next < args.length; next++) out += (next ? ' ' : '') + plain(args[next]);
    return out;
  };
  let indentation = '';
  const write = (level, text) => host.print(level, indentation ? indentation + text.replaceAll('\n', '\n' + indentation) : text);
  const print = (level) => (...args) => write(level, format(args));
  const indent = (...args) => {
    if (args.length) write(0, format(args));
    indentation += '  ';
  };
  // what `time` and `count` keep, by label
  const started = create(null);
  const counts = create(null);
  const precise = global.performance;
  const clock = precise ? precise.now.bind(precise) : DateOf.now;
  const timeText = (ms) => {
    if (ms < 1000) return `${Number(ms.toFixed(3))}ms`;
    if (ms < 60_000) return `${(ms / 1000).toFixed(3)}s`;
    const [hours, minutes] = [Math.floor(ms / 3_600_000), Math.floor(ms / 60_000) % 60];
    const seconds = ((ms % 60_000) / 1000).toFixed(3).padStart(6, '0');
    return hours ? `${hours}:${String(minutes).padStart(2, '0')}:${seconds} (h:mm:ss.mmm)` : `${minutes}:${seconds} (m:ss.mmm)`;
  };
  const printTime = (method, label, args) => {
    if (!(label in started)) return write(2, `Warning: No such label '${label}' for console.${method}()`);
    write(0, format(['%s: %s', label, timeText(clock() - started[label]), ...args]));
  };
  const table = (data, chosen) => {
    if (data === null || typeof data !== 'object') return write(0, format([data]));
    const isObject = (row) => row !== null && typeof row === 'object';
    const cell = (value) => show(value, 1, [], 1).replace(/\s*\n\s*/g, ' ');
    const isCollection = data instanceof Map || data instanceof Set;
    const entries = Object.entries(isCollection ? [...data] : data);
    const keys = isCollection ? [] : chosen ?? [...new Set(entries.flatMap(([, row]) => isObject(row) ? Object.keys(row) : []))];
    const hasValues = isCollection || entries.some(([, row]) => !isObject(row));
    const cells = (row) => {
      if (isCollection) return data instanceof Map ? row.map(cell) : [cell(row)];
      const named = keys.map((key) => isObject(row) && hasOwn(row, key) ? cell(row[key]) : '');
      return hasValues ? [...named, isObject(row) ? '' : cell(row)] : named;
    };
    const head = [isCollection ? '(iteration index)' : '(index)', ...keys.map(String)];
    if (data instanceof Map) head.push('Key');
    if (hasValues) head.push('Values');
    const rows = entries.map(([index, row]) => [index, ...cells(row)]);
    const widths = head.map((title, column) => rows.reduce((most, row) => Math.max(most, row[column].length), title.length));
    const line = (row) => `│ ${row.map((text, column) => text.padEnd(widths[column])).join(' │ ')} │`;
    const rule = (left, middle, right) => left + widths.map((width) => '─'.repeat(width + 2)).join(middle) + right;
    for (const text of [rule('┌', '┬', '┐'), line(head), rule('├', '┼', '┤'), ...rows.map(line), rule('└', '┴', '┘')]) write(0, text);
  };
  const console = {
    log: print(0), info: print(0), debug: print(1), warn: print(2), error: print(3), trace: print(3), dirxml: print(0),
    assert: (condition, ...args) => { if (!condition) console.error('Assertion failed', ...args); },
    dir: (value, options) => write(0, inspect(value, options?.depth === null ? Infinity : options?.depth)),
    table,
    group: (...args) => indent(...args),
    groupCollapsed: (...args) => indent(...args),
    groupEnd: () => { indentation = indentation.slice(2); },
    time: (label = 'default') => {
      if (label in started) return write(2, `Warning: Label '${label}' already exists for console.time()`);
      host.keepsState();
      started[label] = clock();
    },
    timeLog: (label = 'default', ...args) => printTime('timeLog', label, args),
    timeEnd: (label = 'default') => {
      printTime('timeEnd', label, []);
      delete started[label];
    },
    count: (label = 'default') => {
      host.keepsState();
      counts[label] = (counts[label] ?? 0) + 1;
      write(0, `${label}: ${counts[label]}`);
    },
    countReset: (label = 'default') => { delete counts[label]; },
    // in Node.js, these need a terminal or an inspector
    clear: () => {}, profile: () => {}, profileEnd: () => {}, timeStamp: () => {},
  };

  // ---- globals ----

  defineHidden(global, 'console', console);
  defineHidden(global, 'global', global);
  defineHidden(global, 'distribution', distribution);
  defineHidden(global, 'nodeConfig', config);
  defineHidden(global, 'require', requires(distribution, config));
  defineHidden(global, 'setTimeout', start(false));
  defineHidden(global, 'setInterval', start(true));
  defineHidden(global, 'setImmediate', (func, ...args) => start(false)(func, 0, ...args));
  defineHidden(global, 'clearTimeout', stop);
  defineHidden(global, 'clearInterval', stop);
  defineHidden(global, 'clearImmediate', stop);
  defineHidden(global, 'queueMicrotask', (func) => {
    if (typeof func !== 'function') throw new errors.TypeError('queueMicrotask takes a function');
    apply(then, resolve(), [() => func()]);
  });
  defineHidden(Math, 'random', () => host.random());

  const namePath = (func, path) => {
    if (typeof func !== 'function' || weakGet.call(paths, func)) return;
    weakSet.call(paths, func, path);
    natives[path] = func;
  };
  for (const name of getOwnPropertyNames(global)) {
    const held = getOwnPropertyDescriptor(global, name).value;
    if (held === global || held === distribution || held === null) continue;
    namePath(held, name);
    if (typeof held !== 'object' && typeof held !== 'function') continue;
    for (const key of getOwnPropertyNames(held)) {
      if (key !== 'constructor') namePath(getOwnPropertyDescriptor(held, key).value, `${name}.${key}`);
    }
  }

  // ---- the prompt ----

  // what lines of the prompt declared with let, const and class, by name; and the value of the last line
  const declared = create(null);
  let last;
  let isLastKept = true;
  const declare = (line) => (variables, functions) => {
    delete global.__declare;
    for (const [name] of variables) {
      const held = getOwnPropertyDescriptor(global, name);
      const isTaken = held && (!held.configurable || (held.get && declared[name] && declared[name].get === held.get && declared[name].line.isDone));
      if (isTaken) throw new errors.SyntaxError(`Identifier '${name}' has already been declared`);
    }
    for (const [name, get, set] of variables) {
      line.before[name] = getOwnPropertyDescriptor(global, name);
      declared[name] = { get, line };
      defineProperty(global, name, { get, set, enumerable: true, configurable: true });
    }
    for (const [name, get] of functions) global[name] = get();
  };
  const endLine = (line) => {
    for (const name of getOwnPropertyNames(line.before)) {
      if (declared[name].line !== line) continue;
      delete declared[name];
      const before = line.before[name];
      if (before) defineProperty(global, name, before);
      else delete global[name];
    }
  };
  // The course's handout names the template of a service `gossip`, and then goes on to call the service by that name.
  const keepGossip = (line) => {
    const service = line.before.gossip?.value;
    if (!service || typeof global.gossip !== 'function') return;
    for (const key of ['send', 'at', 'del']) {
      if (!(key in global.gossip)) reflectDefine(global.gossip, key, { value: service[key], writable: true, configurable: true });
    }
  };
  const keepLast = () => defineProperty(global, '_', {
    get: () => last,
    set: (value) => {
      isLastKept = false;
      defineHidden(global, '_', value);
      host.print(0, 'Expression assignment to _ now disabled.');
    },
    enumerable: false,
    configurable: true,
  });

  // ---- functions that the engine calls ----

  return {
    // calls a shipped function and awaits its answer; `usesCallback` tells whether it answers through its callback
    invoke: (func, self, args, usesCallback) => {
      followsClose = false;
      missed = undefined;
      const result = apply(func, self, args);
      if (result !== null && (typeof result === 'object' || typeof result === 'function')) {
        const next = result.then;
        if (typeof next === 'function') {
          const answer = args[args.length - 1];
          const done = (value) => { if (!usesCallback) answer(undefined, value); };
          apply(then, resolve(result), [done, (error) => answer(error === undefined || error === null ? new errors.Error(`the promise was rejected with ${error}`) : error)]);
          return;
        }
      }
      if (!usesCallback) args[args.length - 1](undefined, result);
    },
    settle: (number, error, value) => {
      const callback = callbacks[number];
      delete callbacks[number];
      followsClose = releaseStop(number);
      missed = undefined;
      if (callback) callback(error, value);
    },
    forgetCallback: (number) => { delete callbacks[number]; afterClose?.delete(number); },
    fire: (number) => {
      const timer = timers[number];
      if (!timer) return;
      if (!timer[2]) delete timers[number];
      followsClose = releaseStop(number);
      missed = undefined;
      apply(timer[0], global, timer[1]);
    },
    forgetTimer: (number) => { delete timers[number]; afterClose?.delete(number); },
    // a locked realm replaces this
    lockedValue: () => [],
    registered: (name) => registered[name],
    unregister: (name) => { delete registered[name]; },
    broken: (error) => () => { throw error; },
    // stands for the function that a text evaluates to when this is first called
    later: (text) => {
      let func;
      const later = function (...args) {
        if (!func) func = host.evaluate(text);
        return new.target ? construct(func, args) : apply(func, this, args);
      };
      apply(weakSet, texts, [later, text]);
      defineHidden(later, 'toString', () => text);
      return later;
    },
    sourceOf: (func) => {
      const stub = apply(weakGet, stubs, [func]);
      if (stub) return 's' + host.stub(stub[0], stub[1], stub[2]);
      const path = apply(weakGet, paths, [func]);
      if (path) return 'n' + path;
      return apply(lineOf, func, []) === undefined ? '' : 's' + sourceOf(func);
    },
    // a plain object with what such an object lists, or `undefined` for a proxy that shipped code made
    copyOf: (proxy) => {
      if (!apply(weakGet, lookups, [proxy])) return undefined;
      const copy = {};
      const keys = ownKeys(proxy);
      for (let i = 0; i < keys.length; i++) {
        defineProperty(copy, keys[i], getOwnPropertyDescriptor(proxy, keys[i]));
      }
      return copy;
    },
    samples: () => samples,
    shapeOf: (func) => apply(weakGet, shapes, [func]),
    keepShape: (func, shape) => { apply(weakSet, shapes, [func, shape]); },
    pauseTraces: () => {
      const paused = [apply(traceLimit.get, errors.Error, []), apply(tracePreparer.get, errors.Error, [])];
      apply(traceLimit.set, errors.Error, [0]);
      apply(tracePreparer.set, errors.Error, [undefined]);
      return paused;
    },
    resumeTraces: (paused) => {
      apply(traceLimit.set, errors.Error, [paused[0]]);
      apply(tracePreparer.set, errors.Error, [paused[1]]);
    },
    native: (path) => {
      if (natives[path]) return natives[path];
      const missing = () => { throw new errors.ReferenceError(`this node has no ${path}`); };
      apply(weakSet, paths, [missing, path]);
      return missing;
    },
    error: (name, message, cause) => {
      const Kind = errors[name] || errors.Error;
      const error = cause === undefined ? new Kind(message) : new Kind(message, { cause });
      defineHidden(error, 'stack', placesOf(error).slice(1));
      if (error.name !== name) defineHidden(error, 'name', name);
      return error;
    },
    date: (time) => new DateOf(time),
    time: (date) => apply(dateTime, date, []),
    bigint: (text) => BigIntOf(text),
    wellFormed: (text) => apply(wellFormed, text, []),
    inspect: inspectThrown,
    show: (result, answer, fail) => { apply(then, resolve(result), [(done) => answer(undefined, inspect(done.value)), fail]); },
    // a script of the node's owner begins
    beginScript: () => {
      if (!isOwned) {
        const process = notingMisses('process', { argv: [], memoryUsage: () => host.memoryUsage() });
        asStarted = { ...config };
        let exitCode;
        const setExitCode = (code) => {
          const number = typeof code === 'string' && code !== '' ? +code : code ?? 0;
          if (typeof number !== 'number' || number % 1 !== 0) throw new errors.TypeError('process.exitCode must be an integer');
          exitCode = code === undefined || code === null ? undefined : number;
          host.exitCode(number & 255);
        };
        defineProperty(process, 'exitCode', { get: () => exitCode, set: setExitCode, configurable: true });
        defineHidden(global, 'process', process);
        notingMisses('console', console);
      }
      isOwned = true;
      missed = undefined;
    },
    // a line of the prompt begins; until `lineBegan`, its script can declare names
    beginLine: (declares) => {
      if (isLastKept && !getOwnPropertyDescriptor(global, '_')) keepLast();
      const line = { before: create(null), isDone: false };
      if (declares) defineHidden(global, '__declare', declare(line));
      return line;
    },
    lineBegan: () => { delete global.__declare; },
    showLine: (result, answer, fail, line) => {
      apply(then, resolve(result), [
        (done) => { line.isDone = true; keepGossip(line); last = done.value; answer(undefined, inspect(done.value)); },
        (error) => { endLine(line); fail(error); },
      ]);
    },
  };
})

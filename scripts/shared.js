// Keeps the global object of a locked realm open. All code there shares it: everybody can add names to it, change them and
// remove them, and nobody can keep others from doing so. The engine evaluates this file before the prelude, which hands out the
// functions of the language by their names.
(function () {
  'use strict';
  const shared = globalThis;
  const { Object, Proxy, Reflect, TypeError } = shared;
  const { apply, defineProperty, getOwnPropertyDescriptor, ownKeys } = Reflect;
  const { create } = Object;

  const refuse = (why) => { throw new TypeError(`all code shares the global object: ${why}`); };
  // `make` gets a function of the language, and returns what replaces it
  const replace = (holder, name, make) => {
    const { value: original } = getOwnPropertyDescriptor(holder, name);
    const guarded = make(original);
    defineProperty(guarded, 'length', { value: original.length });
    defineProperty(holder, name, { value: guarded });
  };

  // ---- it takes new names, and inherits the same ones for everybody ----

  const closed = 'it can be neither closed nor given another prototype';
  for (const name of ['freeze', 'preventExtensions', 'seal', 'setPrototypeOf']) {
    replace(Object, name, (original) => ({
      [name](object, parent) { return object === shared ? refuse(closed) : original(object, parent); },
    })[name]);
  }
  for (const name of ['preventExtensions', 'setPrototypeOf']) {
    replace(Reflect, name, (original) => ({
      [name](object, parent) { return object !== shared && original(object, parent); },
    })[name]);
  }
  const { set: setParent } = getOwnPropertyDescriptor(Object.prototype, '__proto__');
  const { set } = { set(parent) { return this === shared ? refuse(closed) : apply(setParent, this, [parent]); } };
  defineProperty(Object.prototype, '__proto__', { set });

  // a proxy passes on what is done to it
  const check = (target) => { if (target === shared) refuse('it cannot be the target of a Proxy'); };
  replace(shared, 'Proxy', (original) => {
    const guarded = function Proxy(target, handler) {
      if (!new.target) throw new TypeError('Proxy must be called with new');
      check(target);
      return new original(target, handler);
    };
    guarded.prototype = undefined;
    const { revocable } = { revocable(target, handler) { check(target); return original.revocable(target, handler); } };
    defineProperty(guarded, 'revocable', { value: revocable, writable: true, enumerable: false, configurable: true });
    return guarded;
  });

  // ---- each of its names is a plain value, which everybody can change ----

  const accessor = 'its names are plain values, without getters and setters';
  const define = (key, property) => {
    const before = getOwnPropertyDescriptor(shared, key);
    // the language itself refuses to change what is built in
    if (before && !before.configurable) return defineProperty(shared, key, property);
    const made = create(null);
    if (before) defineProperty(made, key, before);
    defineProperty(made, key, property);
    const { value, enumerable, get, set } = getOwnPropertyDescriptor(made, key);
    if (get || set) refuse(accessor);
    return defineProperty(shared, key, { value, writable: true, enumerable, configurable: true });
  };
  const nameOf = (key) => typeof key === 'symbol' ? key : `${key}`;
  replace(Reflect, 'defineProperty', (original) => ({
    defineProperty(object, key, property) {
      return object === shared ? define(nameOf(key), property) : original(object, key, property);
    },
  }).defineProperty);
  const defineOrThrow = (key, property) => {
    if (!define(key, property)) throw new TypeError(`${String(key)} is built in, and cannot be replaced`);
  };
  replace(Object, 'defineProperty', (original) => ({
    defineProperty(object, key, property) {
      if (object !== shared) return original(object, key, property);
      defineOrThrow(nameOf(key), property);
      return object;
    },
  }).defineProperty);
  replace(Object, 'defineProperties', (original) => ({
    defineProperties(object, properties) {
      if (object !== shared) return original(object, properties);
      for (const key of ownKeys(properties)) {
        if (getOwnPropertyDescriptor(properties, key).enumerable) defineOrThrow(key, properties[key]);
      }
      return object;
    },
  }).defineProperties);
  for (const name of ['__defineGetter__', '__defineSetter__']) {
    replace(Object.prototype, name, (original) => ({
      [name](key, func) { return this === shared ? refuse(accessor) : apply(original, this, [key, func]); },
    })[name]);
  }

  // for who locks the realm, and makes what is built in unchangeable
  return defineProperty;
})

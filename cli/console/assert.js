// Provides the usual part of Node.js's module `assert`. Any other name of it is an error that says so.

/** @typedef {string | Error | undefined} Message */

(function () {
  class AssertionError extends Error {
    /** @param {{message?: string, actual?: unknown, expected?: unknown, operator?: string}} details */
    constructor({ message, actual, expected, operator }) {
      super(message);
      Object.assign(this, { code: 'ERR_ASSERTION', actual, expected, operator });
    }
  }
  AssertionError.prototype.name = 'AssertionError';

  /**
   * @param {unknown} holds
   * @param {Message} message
   * @param {string} operator
   * @param {unknown} [actual]
   * @param {unknown} [expected]
   */
  const check = (holds, message, operator, actual, expected) => {
    if (holds) return;
    throw message instanceof Error ? message : new AssertionError({ message: message ?? `assert.${operator} has failed`, actual, expected, operator });
  };

  /** @typedef {(one: any, other: any) => boolean} Comparison */

  /** @type {Comparison} */
  // oxlint-disable-next-line eqeqeq -- `assert.equal` is defined so
  const isLooselyEqual = (one, other) => one == other || (Number.isNaN(one) && Number.isNaN(other));

  /**
   * Returns whether each item of one list has an equal item of its own in another.
   * @param {unknown[]} items
   * @param {unknown[]} others
   * @param {Comparison} isEqual
   */
  const haveSameItems = (items, others, isEqual) =>
    items.length === others.length &&
    items.every((item) => {
      const at = others.findIndex((other) => isEqual(item, other));
      return at >= 0 && others.splice(at, 1);
    });

  /**
   * @param {any} one
   * @param {any} other
   * @param {boolean} isStrict
   * @param {[object, object][]} open the pairs that are being compared further up, which a cycle leads back to
   * @returns {boolean}
   */
  const isDeepEqual = (one, other, isStrict, open = []) => {
    const objects = [one, other].filter((value) => value !== null && typeof value === 'object').length;
    if (objects < 2) return objects === 0 && (isStrict ? Object.is(one, other) : isLooselyEqual(one, other));
    if (one === other || open.some(([first, second]) => first === one && second === other)) return true;
    /** @type {Comparison} */
    const isEqual = (first, second) => isDeepEqual(first, second, isStrict, [...open, [one, other]]);
    const tag = Object.prototype.toString.call(one);
    if (tag !== Object.prototype.toString.call(other) || (isStrict && Object.getPrototypeOf(one) !== Object.getPrototypeOf(other))) return false;
    if (/WeakMap|WeakSet|Promise/.test(tag) || (Array.isArray(one) && one.length !== other.length)) return false;
    if (/Date|Number|String|Boolean|BigInt|Symbol/.test(tag) && !Object.is(one.valueOf(), other.valueOf())) return false;
    if (/RegExp|Error/.test(tag) && (String(one) !== String(other) || !isEqual(one.cause, other.cause))) return false;
    if (/Map|Set/.test(tag) && !haveSameItems([...one], [...other], isEqual)) return false;
    /** @param {any} value */
    const bytesOf = (value) => (value.buffer ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength) : new Uint8Array(value));
    if (/ArrayBuffer|DataView/.test(tag) && !isEqual(bytesOf(one), bytesOf(other))) return false;
    /** @param {object} value */
    const keysOf = (value) => (isStrict ? Reflect.ownKeys({ ...value }) : Object.keys(value));
    const keys = keysOf(one);
    return keys.length === keysOf(other).length && keys.every((key) => Object.hasOwn(other, key) && isEqual(one[key], other[key]));
  };

  /**
   * Returns whether something thrown is what a test expects: of a class, matched by a pattern, approved by a function, or with some fields.
   * @param {any} thrown
   * @param {any} expected
   */
  const isExpected = (thrown, expected) => {
    if (expected instanceof RegExp) return expected.test(String(thrown));
    if (typeof expected === 'function') {
      if (expected.prototype !== undefined && thrown instanceof expected) return true;
      return expected !== Error && !Object.prototype.isPrototypeOf.call(Error, expected) && expected(thrown) === true;
    }
    const keys = [...Object.keys(expected ?? {}), ...(expected instanceof Error ? ['name', 'message'] : [])];
    return keys.every((key) =>
      expected[key] instanceof RegExp && typeof thrown?.[key] === 'string' ? expected[key].test(thrown[key]) : isDeepEqual(thrown?.[key], expected[key], true),
    );
  };

  /**
   * @param {string} operator
   * @param {unknown[]} thrown what the code has thrown, if anything
   * @param {any} expected
   * @param {Message} message
   */
  const checkThrown = (operator, thrown, expected, message) => {
    const isMessage = typeof expected === 'string';
    check(thrown.length > 0 && (isMessage || isExpected(thrown[0], expected)), isMessage ? expected : message, operator, thrown[0], expected);
  };

  /** @type {Record<string, Comparison>} */
  const comparisons = {
    equal: isLooselyEqual,
    strictEqual: Object.is,
    deepEqual: (one, other) => isDeepEqual(one, other, false),
    deepStrictEqual: (one, other) => isDeepEqual(one, other, true),
    match: (text, pattern) => typeof text === 'string' && pattern.test(text),
  };

  /** @type {Record<string, any>} */
  const functions = {
    AssertionError,
    ok: (/** @type {unknown} */ value, /** @type {Message} */ message) => check(value, message, 'ok', value, true),
    fail: (/** @type {Message} */ message) => check(false, message ?? 'Failed', 'fail'),
    ifError: (/** @type {unknown} */ value) => check(value == null, `ifError got unwanted exception: ${String(value)}`, 'ifError', value, null),
    throws: (/** @type {Function} */ run, /** @type {unknown} */ expected, /** @type {Message} */ message) => {
      const thrown = [];
      try {
        run();
      } catch (error) {
        thrown.push(error);
      }
      checkThrown('throws', thrown, expected, message);
    },
    rejects: async (/** @type {any} */ work, /** @type {unknown} */ expected, /** @type {Message} */ message) => {
      const thrown = await (typeof work === 'function' ? work() : work).then(() => [], (/** @type {unknown} */ error) => [error]);
      checkThrown('rejects', thrown, expected, message);
    },
    doesNotThrow: (/** @type {Function} */ run) => void run(),
    doesNotReject: async (/** @type {any} */ work) => void (await (typeof work === 'function' ? work() : work)),
  };
  for (const [name, isEqual] of Object.entries(comparisons)) {
    const negated = name === 'match' ? 'doesNotMatch' : `not${name[0].toUpperCase()}${name.slice(1)}`;
    for (const operator of [name, negated]) {
      functions[operator] = (/** @type {unknown} */ actual, /** @type {unknown} */ expected, /** @type {Message} */ message) =>
        check(isEqual(actual, expected) === (operator === name), message, operator, actual, expected);
    }
  }

  const missing = new Proxy(Function.prototype, {
    get: (inherited, key, self) => {
      if (key in inherited || typeof key !== 'string' || key === 'then') return Reflect.get(inherited, key, self);
      throw new TypeError(`there is no assert.${key}`);
    },
  });

  /** @param {Record<string, unknown>} own */
  const moduleOf = (own) => Object.setPrototypeOf(Object.assign(functions.ok.bind(null), functions, own), missing);
  const strict = moduleOf({
    equal: functions.strictEqual,
    notEqual: functions.notStrictEqual,
    deepEqual: functions.deepStrictEqual,
    notDeepEqual: functions.notDeepStrictEqual,
  });
  const modules = new Map([['assert', moduleOf({ strict })], ['assert/strict', strict]]);

  /** @type {any} */
  const real = globalThis;
  const builtIn = real.require;
  /** @param {unknown} name */
  const required = (name) => modules.get(String(name).replace(/^node:/, '')) ?? builtIn(name);
  real.require = Object.defineProperty(required, 'providing', { value: builtIn.providing });
})

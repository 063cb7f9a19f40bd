// What Node.js has and QuickJS lacks or answers otherwise. The engine evaluates this file once for each realm, before the prelude. A case
// that is not covered throws an error with the function's name, so that no program goes on with another result than under Node.js.

(/** @param {{collate: (one: string, other: string) => number, decodeUtf8: (bytes: string) => string}} host */ function (host) {
  'use strict';

  /**
   * @param {object} object
   * @param {Record<string, unknown>} members
   */
  const define = (object, members) => {
    for (const [name, value] of Object.entries(members)) Object.defineProperty(object, name, { value, writable: true, configurable: true });
  };

  // ---- locales ----

  /**
   * @param {string} name
   * @param {unknown} locales
   * @param {unknown} options
   */
  const requireDefaults = (name, locales, options) => {
    const isEnglish = [locales ?? 'en'].flat().every((locale) => locale === 'en' || locale === 'en-US');
    if (!isEnglish || Object.keys(options ?? {}).length > 0) throw new RangeError(`${name} takes no options here, and no locale but en-US`);
  };

  /**
   * Writes a number as en-US does, with at most three decimals.
   * @param {number | bigint} number
   */
  const grouped = (number) => {
    const sign = number < 0 || Object.is(number, -0) ? '-' : '';
    if (typeof number === 'number' && !Number.isFinite(number)) return Number.isNaN(number) ? 'NaN' : `${sign}∞`;
    const [digits, exponent = '0'] = String(number).replace(/^-/, '').split('e');
    const [whole, fraction = ''] = digits.split('.');
    const shift = Number(exponent) - fraction.length + 4;
    const scale = 10n ** BigInt(Math.abs(shift));
    const tenThousandths = shift >= 0 ? BigInt(whole + fraction) * scale : BigInt(whole + fraction) / scale;
    const text = String((tenThousandths + 5n) / 10n).padStart(4, '0');
    return sign + text.slice(0, -3).replace(/\B(?=(\d{3})+$)/g, ',') + `.${text.slice(-3)}`.replace(/\.?0*$/, '');
  };

  /** @param {Date} date */
  const dayOf = (date) => `${date.getMonth() + 1}/${date.getDate()}/${date.getFullYear()}`;
  /** @param {Date} date */
  const timeOf = (date) => {
    const [minutes, seconds] = [date.getMinutes(), date.getSeconds()].map((number) => String(number).padStart(2, '0'));
    return `${date.getHours() % 12 || 12}:${minutes}:${seconds} ${date.getHours() < 12 ? 'AM' : 'PM'}`;
  };

  /** @type {[object, string, (value: any) => string][]} */
  const formats = [
    [Number.prototype, 'toLocaleString', grouped],
    [BigInt.prototype, 'toLocaleString', grouped],
    [Date.prototype, 'toLocaleString', (date) => `${dayOf(date)}, ${timeOf(date)}`],
    [Date.prototype, 'toLocaleDateString', dayOf],
    [Date.prototype, 'toLocaleTimeString', timeOf],
  ];
  for (const [prototype, name, format] of formats) {
    define(prototype, {
      /** @this {any} */
      [name](/** @type {unknown} */ locales, /** @type {unknown} */ options) {
        requireDefaults(name, locales, options);
        return prototype === Date.prototype && Number.isNaN(this.getTime()) ? 'Invalid Date' : format(this);
      },
    });
  }
  define(String.prototype, {
    localeCompare(/** @type {unknown} */ other, /** @type {unknown} */ locales, /** @type {unknown} */ options) {
      requireDefaults('localeCompare', locales, options);
      return host.collate(String(this).toWellFormed(), String(other).toWellFormed());
    },
  });

  // ---- structuredClone ----

  /** @type {Map<string, ErrorConstructor>} */
  const errors = new Map([Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError].map((kind) => [kind.name, /** @type {any} */ (kind)]));

  /** @param {string} what */
  const uncloneable = (what) => Object.assign(new Error(`${what} could not be cloned.`), { name: 'DataCloneError' });

  /**
   * Copies an object without what it contains.
   * @param {any} value
   * @param {(value: any) => any} clone
   * @returns {any}
   */
  const shellOf = (value, clone) => {
    const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
    if (Array.isArray(value)) return Object.assign([], { length: value.length });
    if (ArrayBuffer.isView(value)) {
      const { buffer, byteOffset, byteLength, length = byteLength } = /** @type {any} */ (value);
      return new (Reflect.get(globalThis, kind))(clone(buffer), byteOffset, length);
    }
    if (value instanceof ArrayBuffer) return value.slice();
    if (value instanceof Date) return new Date(value.getTime());
    if (value instanceof RegExp) return new RegExp(value.source, value.flags);
    if (value instanceof Map) return new Map();
    if (value instanceof Set) return new Set();
    if (value instanceof Error) return new (errors.get(value.name) ?? Error)(value.message);
    if (['Number', 'String', 'Boolean', 'BigInt'].includes(kind)) return Object(value.valueOf());
    if (['Promise', 'WeakMap', 'WeakSet', 'WeakRef', 'Symbol', 'Generator'].includes(kind)) throw uncloneable(`#<${kind}>`);
    return {};
  };

  /**
   * @param {unknown} whole
   * @param {{transfer?: unknown[]}} [options]
   */
  const structuredClone = (whole, options) => {
    if (options?.transfer?.length) throw new TypeError('structuredClone cannot transfer anything here');
    const copies = new Map();
    /**
     * @param {any} value
     * @returns {any}
     */
    const clone = (value) => {
      if (typeof value === 'function' || typeof value === 'symbol') throw uncloneable(String(value));
      if (value === null || typeof value !== 'object') return value;
      if (copies.has(value)) return copies.get(value);
      const copy = shellOf(value, clone);
      copies.set(value, copy);
      if (copy instanceof Map) {
        for (const [key, item] of value) copy.set(clone(key), clone(item));
      } else if (copy instanceof Set) {
        for (const item of value) copy.add(clone(item));
      } else if (copy instanceof Error) {
        define(copy, { stack: value.stack, ...('cause' in value && { cause: clone(value.cause) }) });
      } else if (Array.isArray(copy) || Object.getPrototypeOf(copy) === Object.prototype) {
        for (const [key, item] of Object.entries(value)) {
          Object.defineProperty(copy, key, { value: clone(item), writable: true, enumerable: true, configurable: true });
        }
      }
      return copy;
    };
    return clone(whole);
  };

  // ---- UTF-8 ----

  class TextEncoder {
    get encoding() {
      return 'utf-8';
    }

    encode(text = '') {
      return Uint8Array.from(unescape(encodeURIComponent(String(text).toWellFormed())), (byte) => byte.charCodeAt(0));
    }

    encodeInto() {
      throw new TypeError('there is no TextEncoder.encodeInto');
    }
  }

  class TextDecoder {
    /** @param {Record<string, unknown>} options */
    constructor(label = 'utf-8', options = {}) {
      if (!/^utf-?8$/i.test(label) || Object.values(options).some(Boolean)) throw new RangeError('TextDecoder reads only UTF-8 here, and takes no options');
    }

    get encoding() {
      return 'utf-8';
    }

    /**
     * @param {ArrayBuffer | ArrayBufferView} input
     * @param {{stream?: boolean}} [options]
     */
    decode(input = new Uint8Array(), options) {
      if (options?.stream) throw new TypeError('TextDecoder.decode cannot read a stream here');
      const bytes = ArrayBuffer.isView(input) ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input);
      return host.decodeUtf8(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')).replace(/^\uFEFF/, '');
    }
  }

  define(globalThis, { structuredClone, TextEncoder, TextDecoder });
})

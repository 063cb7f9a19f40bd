// Gives a program the `require` of its own files. modules.rs calls this function before the program begins, and then hands over each file.
//
// The program is a global script, so the files can use its top-level names. In Node.js they cannot, and so a global of the same name has to
// come first for them. Each file runs within `with (globalThis) with (overlay)`: the first passes over the program's `let`, `const` and
// `class`. Its `var` and `function` are properties of the global object, so the overlay has the globals of those names.

/**
 * @typedef {Record<string, string>} Links the paths of the files that a text requires, by the names that it uses
 * @typedef {{path: string, folder: string, links: Links}} Source
 * @typedef {Source & {run: Function}} Definition
 * @typedef {{id: string, filename: string, path: string, exports: unknown, parent: Module | null, children: Module[], loaded: boolean,
 *   require: Function}} Module
 */

(/** @param {Source & {hasModule: boolean, sharedNames: string[]}} program */ function (program) {
  /** @type {any} */
  const real = globalThis;
  const builtIn = real.require;
  const before = Object.getOwnPropertyDescriptors(real);
  /** @type {Map<string, Definition>} */
  const files = new Map();
  /** @type {Record<string, Module>} */
  const cache = Object.create(null);

  // ---- the globals, as the files see them ----

  const overlay = Object.create(null);

  /**
   * Whether the program has declared a name with `var` or `function`, and does not itself use it as a property of the global object.
   * @param {string | symbol} name
   */
  const isOfProgram = (name) => {
    const property = Object.getOwnPropertyDescriptor(real, name);
    return Boolean(property?.writable && !property.configurable) && !program.sharedNames.includes(String(name));
  };
  const globals = new Proxy(real, {
    get: (_, name) => (Object.hasOwn(overlay, name) && isOfProgram(name) ? overlay[name] : real[name] === real ? globals : real[name]),
    set: (_, name, value) => {
      if (!isOfProgram(name)) return Reflect.set(real, name, value);
      // a variable to which the program has given no value follows the global
      if (real[name] === overlay[name] || real[name] === undefined) real[name] = value;
      return Reflect.defineProperty(overlay, name, { value, writable: true, configurable: true });
    },
  });
  overlay.globalThis = overlay.global = globals;

  // Node.js lacks these globals, so the program's names come before them.
  for (const name of ['local', 'gossip', 'id', 'createRPC']) {
    const [read, assign] = new Function(`return [() => ${name}, (value) => { ${name} = value; }]`)();
    const isReplaced = () => real[name] !== before[name].value;
    Object.defineProperty(overlay, name, {
      get: () => (isReplaced() ? real[name] : read()),
      set: (value) => {
        if (isReplaced()) real[name] = value;
        else assign(value);
      },
      configurable: true,
    });
  }

  // The functions of the program replace the globals of their names when it begins.
  const keepReplacedGlobals = () => {
    for (const [name, { value, configurable }] of Object.entries(before)) {
      if (configurable && !(name in overlay) && isOfProgram(name)) overlay[name] = value;
    }
  };

  // ---- modules ----

  /**
   * @param {Source} source
   * @param {Module | null} parent
   * @returns {Module}
   */
  const makeModule = ({ path, folder, links }, parent) => {
    /** @param {string} name */
    const required = (name) => {
      if (Object.hasOwn(links, name)) return load(links[name], module);
      try {
        return builtIn(name);
      } catch (/** @type {any} */ error) {
        if (error?.code === 'MODULE_NOT_FOUND') error.message += ', and files that exist and whose path is a string literal';
        throw error;
      }
    };
    /** @type {Module} */
    const module = { id: parent ? path : '.', filename: path, path: folder, exports: {}, parent, children: [], loaded: false, require: required };
    required.main = parent ? main : module;
    required.cache = cache;
    /** @param {string} name */
    required.resolve = (name) => (Object.hasOwn(links, name) ? links[name] : (required(name), name));
    parent?.children.push(module);
    return (cache[path] = module);
  };

  /**
   * @param {string} path
   * @param {Module} parent
   * @returns {unknown}
   */
  const load = (path, parent) => {
    const file = files.get(path);
    // the program has no definition, because it runs only once
    if (cache[path] || !file) return (cache[path] ?? main).exports;
    keepReplacedGlobals();
    const module = makeModule(file, parent);
    try {
      file.run.call(module.exports, module.exports, module.require, module, path, file.folder);
    } catch (error) {
      delete cache[path];
      parent.children.splice(parent.children.indexOf(module), 1);
      throw error;
    }
    module.loaded = true;
    return module.exports;
  };

  /** @type {Module} */
  const main = makeModule(program, null);
  const names = { module: main, exports: main.exports, __filename: program.path, __dirname: program.folder };
  for (const [name, value] of Object.entries({ require: main.require, ...(program.hasModule && names) })) {
    Object.defineProperty(real, name, { value, writable: true, configurable: true });
  }
  real[Symbol.for('chinwag.overlay')] = overlay;
  real[Symbol.for('chinwag.define')] = (/** @type {Source} */ source, /** @type {Function} */ run) => void files.set(source.path, { ...source, run });
})

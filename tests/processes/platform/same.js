// Prints the same under Node.js and under `chinwag run`.

const assert = require('node:assert');
const print = (...values) => console.log(JSON.stringify(values));

print(['b', 'a', 'C', 'A', 'é', 'e', 'f', 'Z', 'ß', 'ss', '_x', '-x', 'a b', 'ab', '10', '9', '', 'я', '“a”'].sort((a, b) => a.localeCompare(b)));
print('é'.localeCompare('e\u0301'), 'a'.localeCompare('B', 'en'));
print([0, -0, 1234567.8915, -0.0004, 0.5, 1.0005, 999.9996, 1e21, 1e-7, NaN, -Infinity, 12345n].map((number) => number.toLocaleString()));
const date = new Date(2027, 0, 9, 0, 5, 7);
print(date.toLocaleString(), date.toLocaleDateString('en-US'), new Date(NaN).toLocaleTimeString());

const original = { date, map: new Map([[{ a: 1 }, new Set([2])]]), bytes: new Uint16Array([1, 2]).subarray(1), error: new TypeError('no'), big: 1n };
original.self = original;
const copy = structuredClone(original);
assert.deepStrictEqual(copy, original);
print(copy.self === copy, copy.map !== original.map, copy.error instanceof TypeError, copy.bytes.byteOffset);
assert.throws(() => structuredClone({ run() {} }), { name: 'DataCloneError' });

const bytes = new TextEncoder().encode('aé€😀\ud800');
print([...bytes], new TextDecoder().decode(bytes), new TextDecoder().decode(new Uint8Array([0xef, 0xbb, 0xbf, 0x61, 0xff, 0xe2, 0x82])));

const holds = (check) => {
  try {
    check();
    return true;
  } catch (error) {
    return error.code;
  }
};
const pairs = [[1, '1'], [NaN, NaN], [0, -0], [[1, [2]], [1, ['2']]], [{ a: 1 }, { a: 1, b: undefined }], [[], {}], [new Set([[1], 2]), new Set([2, [1]])],
  [new Date(1), new Date(2)], [Object.create(null), {}], [/a/g, /a/], [new Error('a'), new Error('b')], [null, undefined]];
for (const name of ['equal', 'strictEqual', 'deepEqual', 'deepStrictEqual', 'notDeepEqual', 'notStrictEqual']) {
  print(name, pairs.map(([one, other]) => holds(() => assert[name](one, other))));
}
print(holds(() => assert(0)), holds(() => assert.strict.equal(1, '1')), holds(() => assert.throws(() => {})), holds(() => assert.match('abc', /b/)));
print(holds(() => assert.throws(() => null.a, TypeError)), holds(() => assert.throws(() => null.a, RangeError)), holds(() => assert.ifError(null)));

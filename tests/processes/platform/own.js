// What only `chinwag run` does.

const assert = require('assert');
const distribution = require('./distribution.js')();

assert.throws(() => 'a'.localeCompare('b', 'sv'), /localeCompare/);
assert.throws(() => (1).toLocaleString('en', { style: 'percent' }), /toLocaleString/);
assert.throws(() => new TextDecoder('latin1'), /TextDecoder/);
assert.throws(() => assert.partialDeepStrictEqual({}, {}), /assert\.partialDeepStrictEqual/);
console.log(Object.assign(new Error('no such file'), { code: 'ENOENT' }));

let calls = 0;
for (const service of [distribution.local, distribution.all].flatMap(Object.values)) {
  for (const [name, method] of Object.entries(service)) {
    service[name] = function (...given) {
      calls += name === 'get';
      return method.apply(this, given);
    };
  }
}
distribution.local.status.get('sid', (error) => {
  assert.ifError(error);
  const first = calls;
  distribution.all.comm.send(['sid'], { service: 'status', method: 'get' }, () => console.log(`wrapped ${first}, and ${calls} after a call by name`));
});

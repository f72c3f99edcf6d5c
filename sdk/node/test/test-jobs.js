'use strict'
// Tests the validation of jobs, and the fake. It needs neither a broker nor amqplib.
const assert = require('node:assert/strict')
const test = require('node:test')
const { inspect } = require('node:util')
const { Jobs, RESULT, Retry, Worker, current, define, job } = require('..')

const fake = () => Jobs.fake({ queue: 'images', priorities: 5 })

test('what is sent', async () => {
  const jobs = fake()
  const id = await jobs.send('resize', 'a.png', { width: 640, height: undefined }, new Date(0))
  const mail = jobs.options({ queue: 'mail', delay: 600, id: 'welcome-17', priority: 5, expires: 900 })
  assert.equal(await mail.send('welcome'), 'welcome-17')
  assert.deepEqual(jobs.sent, [
    { queue: 'images', task: 'resize', id, args: ['a.png', { width: 640 }, '1970-01-01T00:00:00.000Z'] },
    { queue: 'mail', task: 'welcome', id: 'welcome-17', args: [], delay: 600, priority: 5, expires: 900 },
  ])
})

test('replace is refused where it cannot work', async () => {
  const jobs = fake()
  const replacing = jobs.options({ id: 'r-1', replace: true })
  await assert.rejects(jobs.options({ replace: true }).send('resize'), /replace needs the id/)
  await assert.rejects(replacing.call('resize'), /replace does not work with call/)
  await assert.rejects(replacing.sendMany('resize', [[]]), /replace does not work with sendMany/)
  await assert.rejects(replacing.within(/** @type {any} */ ({})).send('resize'), /replace does not work with within/)
  assert.throws(() => replacing.chain(job('resize')), /replace does not work with a chain/)
  assert.deepEqual(jobs.sent, [])
})

test('the fake runs only the last replacement', async () => {
  const worker = new Worker()
  worker.task('remind', (text) => text)
  const jobs = Jobs.fake({ queue: 'work', worker })
  await jobs.options({ id: 'r-1', delay: 3 }).send('remind', 'first')
  await jobs.cancel('r-1')
  for (const text of ['second', 'third']) {
    await jobs.options({ id: 'r-1', delay: 7, replace: true }).send('remind', text)
  }
  assert.deepEqual(
    (await jobs.drain()).map((done) => done.result),
    ['third'],
  )
})

test('bad arguments', async () => {
  const jobs = fake()
  const endless = {}
  endless.self = endless
  class Empty {}
  const wrong = [
    NaN,
    Infinity,
    undefined,
    Symbol('x'),
    () => 1,
    new Map([[1, 2]]),
    new Set(),
    Promise.resolve(1),
    Buffer.from('x'),
    new Error('x'),
    new Empty(),
    new Date(NaN),
    '\ud800',
    endless,
    { a: [undefined] },
    { a: { b: new Map() } },
  ]
  for (const value of wrong) {
    await assert.rejects(jobs.send('resize', 'a.png', value), {
      name: 'TypeError',
      message: /^argument 2 is no JSON: /,
    })
  }
  await assert.rejects(jobs.send('resize', 'a'.repeat(16 << 20)), /store the data elsewhere and send a reference/)
  assert.deepEqual(jobs.sent, [])
})

test('bad options', async () => {
  const jobs = fake()
  /** @type {[any, RegExp][]} */
  const wrong = [
    [{ delay: -1 }, /^delay -1: want 0 to /],
    [{ delay: NaN }, /^delay NaN: /],
    [{ delay: '5' }, /^delay 5: /],
    [{ delay: 1, queue: 'a..b' }, /cannot be delayed/],
    [{ expires: 5, delay: 5 }, /expires after 5 s, but is not due before 5 s/],
    [{ priority: 6 }, /priority 6: the queue has 0 to 5/],
    [{ priority: 1.5 }, /priority 1.5: /],
    [{ id: 'x'.repeat(256) }, /at most 255 bytes/],
    [{ id: 'order-17\r' }, /without control characters/],
    [{ at: 'tomorrow' }, /^at tomorrow: want a Date/],
    [{ at: new Date(NaN) }, /^at Invalid Date: /],
    [{ at: new Date(Date.now() + 4e10) }, /at most 366 days/],
    [{ at: new Date(), delay: 1 }, /cannot be combined/],
    [{ at: new Date(Date.now() + 1e6), expires: 5 }, /is not due before/],
    [{ headers: { a: 1 } }, /^header a: want a string/],
    [{ headers: new Map([['a', 'b']]) }, /^headers: want an object/],
    [{ queue: '' }, /^no queue: /],
    [{ queue: null }, /want a text/],
  ]
  for (const [options, error] of wrong) {
    await assert.rejects(jobs.options(options).send('resize'), { name: 'RangeError', message: error })
  }
  // @ts-expect-error: for those without a type checker
  assert.throws(() => jobs.options({ delya: 5 }), /no option delya/)
  for (const task of ['', 're size', '9', undefined, 'a\n']) await assert.rejects(jobs.send(task), /want a name/)
  assert.deepEqual(jobs.sent, [])
  assert.throws(
    () => new Jobs('http://user:secret@mq/'),
    (e) => e instanceof Error && /want amqp:/.test(e.message) && !/secret/.test(e.message),
  )
})

test('unknown options', () => {
  /** @type {any} */
  const timout = { timout: 1 }
  const worker = new Worker()
  for (const use of [
    () => new Jobs(undefined, timout),
    () => new Jobs('amqps://mq', { tls: timout }),
    () => Jobs.fake(timout),
    () => new Worker(timout),
    () => new Retry('', timout),
    () => define('a', timout),
    () => job('a').options(timout),
    () => current().options(timout),
    () => worker.schedule('a', timout),
  ]) {
    assert.throws(use, /no option timout: there are /)
  }
  assert.throws(() => new Jobs('amqp://mq', { tls: { caFile: 'ca.pem' } }), /amqps/)
  assert.throws(() => new Jobs('amqps://mq', { tls: { certFile: 'cert.pem' } }), /keyFile/)
})

test('options are merged', async () => {
  const jobs = fake()
  const at = new Date(0)
  await jobs
    .options({ id: 'a', delay: 5, headers: { a: '1' } })
    .options({ queue: undefined, at, headers: { b: '2' } })
    .send('resize')
  assert.deepEqual(jobs.sent, [{ queue: 'images', task: 'resize', id: 'a', args: [], at, headers: { a: '1', b: '2' } }])
})

test('a job that no worker could run is refused', async () => {
  const jobs = fake()
  const large = 'a'.repeat(1 << 20)
  const deepest = JSON.parse('['.repeat(62) + ']'.repeat(62))
  await assert.rejects(jobs.send('a', large), /more than maxBody/)
  await assert.rejects(jobs.send('a', [deepest]), /deeper than 64 levels/)
  await assert.rejects(jobs.chain(job('a'), job('b', deepest)).send(), /deeper than 64 levels/)
  await assert.rejects(jobs.options({ headers: { a: large.slice(0, 70_000) } }).send('a'), /exceed 64 KiB/)
  assert.deepEqual(jobs.sent, [])
  await Jobs.fake({ queue: 'q', maxBody: 2 << 20 }).send('a', large, deepest, '['.repeat(100))
})

test('broker URLs', () => {
  const { parseURL } = require('../url')
  const { cases, secret } = JSON.parse(require('node:fs').readFileSync(`${__dirname}/../../testdata/urls.json`, 'utf8'))
  for (const { url, why, error, ...want } of cases) {
    if (error) {
      assert.throws(
        () => new Jobs(url),
        (e) => e instanceof RangeError && !inspect(e).includes(secret),
        why,
      )
    } else assert.deepEqual({ ...parseURL(url), query: null }, { ...want, query: null }, why)
  }
})

test('sendMany', async () => {
  const jobs = fake()
  await assert.rejects(
    jobs.sendMany('a', [[1], [NaN]]),
    /nothing was sent, because of the job at index 1: argument 1 is no JSON/,
  )
  await assert.rejects(jobs.sendMany('a', /** @type {any} */ (['ada'])), /want an array of arguments/)
  await assert.rejects(jobs.options({ id: 'same' }).sendMany('a', [[1], [2]]), /cannot share an id/)
  await assert.rejects(
    jobs.sendMany([1, 2].map((n) => job('a', n).options({ id: 'same' }))),
    /job at index 1: its id "same" is also that of an earlier job/,
  )
  assert.deepEqual([await jobs.sendMany('a', []), jobs.sent.length], [[], 0])
  const ids = await jobs.options({ delay: 5 }).sendMany('a', new Set([[1], [2]]))
  assert.deepEqual(await jobs.sendMany([job('b', 3).options({ id: 'own', queue: 'mail' })]), ['own'])
  assert.deepEqual(jobs.sent, [
    { queue: 'images', task: 'a', id: ids[0], args: [1], delay: 5 },
    { queue: 'images', task: 'a', id: ids[1], args: [2], delay: 5 },
    { queue: 'mail', task: 'b', id: 'own', args: [3] },
  ])
})

test('a call', async () => {
  const jobs = fake()
  jobs.results.measure = { width: 640 }
  assert.deepEqual(await jobs.options({ wait: 1 }).call('measure', 'a.png'), { width: 640 })
  assert.equal(await jobs.call('resize'), undefined)
  assert.deepEqual(
    jobs.sent.map(({ task }) => task),
    ['measure', 'resize'],
  )
  await assert.rejects(jobs.options({ delay: 1 }).call('measure'), /use send/)
})

test('a chain', async () => {
  const jobs = fake()
  jobs.results.b = 3
  assert.equal(
    await jobs
      .options({ id: 'v' })
      .chain(job('a', 1).options({ queue: 'first' }), job('b', RESULT, 2).options({ delay: 5 }))
      .call(),
    3,
  )
  assert.deepEqual(jobs.sent, [
    {
      queue: 'first',
      task: 'a',
      id: 'v',
      args: [1],
      then: [{ queue: 'images', task: 'b', args: [null, 2], into: '0', delay: 5 }],
    },
  ])
})

test('bad chains', () => {
  const jobs = fake()
  assert.throws(() => jobs.chain(), /of 0 steps/)
  assert.throws(() => jobs.chain(...Array(65).fill(job('a'))), /of 65 steps/)
  assert.throws(() => jobs.chain(job('a', RESULT)), /first step cannot/)
  assert.throws(() => job('b', RESULT, RESULT), /one of its arguments/)
  assert.throws(() => job('b', { x: RESULT }), /argument 1 is no JSON/)
  assert.throws(() => jobs.chain(job('a'), job('b').options({ delay: -1 })), /delay -1/)
  assert.throws(() => jobs.chain(job('a'), job('b').options({ priority: 6 })), /has 0 to 5/)
})

test('from a task', async () => {
  const jobs = fake()
  const task = async (last) => {
    current().options({ queue: 'mail', delay: 5 }).send('a', 1)
    jobs.chain(job('b'), job('c')).onSuccess()
    return current().send('d', last)
  }
  await assert.rejects(task(2), /not inside a task/)
  await assert.rejects(jobs.run(task, NaN), /argument 1 is no JSON/)
  const id = await jobs.run(task, 2)
  const [a, b, ...rest] = jobs.sent
  assert.deepEqual(
    [a.queue, a.delay, b.then?.[0].task, rest],
    ['mail', 5, 'c', [{ queue: 'images', task: 'd', args: [2], id }]],
  )
})

test('a repeated send is the same message', async (t) => {
  const { Link, Lost } = require('../link')
  let now = 1e12
  t.mock.method(Date, 'now', () => (now += 2000))
  const sent = []
  const publish = async (_exchange, _key, _body, properties) => {
    if (sent.push(properties) === 1) throw new Lost('cut', true)
    return true
  }
  t.mock.method(Link, 'load', () => {})
  t.mock.method(Link, 'open', async () => ({ publish, server: {} }))
  await new Jobs(undefined, { queue: 'images', timeout: 60 }).options({ expires: 60 }).send('resize')
  assert.equal(sent.length, 2)
  assert.deepEqual(sent[1], sent[0])
})

test('a blocked event loop is no timeout', async () => {
  const { within } = require('../link')
  await require('node:timers/promises').setImmediate() // timers come next, before I/O
  const { port1, port2 } = new MessageChannel()
  const answer = within(performance.now(), require('node:events').once(port2, 'message'))
  port1.postMessage('confirmed')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  await answer.finally(() => port1.close())
})

test('ES modules can import every name', async () => {
  const names = Object.keys(await import('../index.js'))
  assert.deepEqual(
    Object.keys(require('..')).filter((name) => !names.includes(name)),
    [],
  )
})

test('workers need no amqplib', () => {
  assert.equal(typeof new Worker().task, 'function')
  assert.deepEqual(
    Object.keys(require.cache).filter((name) => name.includes('amqplib')),
    [],
  )
})

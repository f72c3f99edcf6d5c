'use strict'
// Tests Jobs against a new broker. The environment has BROKER, whose user has a password that is not
// ASCII, TLS_BROKER, which requires a client certificate, the directory CERTS, and the size BURST.
const assert = require('node:assert/strict')
const { execFile } = require('node:child_process')
const { once } = require('node:events')
const net = require('node:net')
const test = require('node:test')
const { inspect, promisify } = require('node:util')
const amqp = require('amqplib')
const { Jobs, PartlySent, Unroutable, job } = require(process.env.SDK)

const { BROKER, TLS_BROKER, CERTS, BURST } = process.env
const timeout = 60

/** Declares a queue, and returns its name and a channel. */
async function declare(t, args) {
  const { hostname, port, username, password } = new URL(BROKER)
  const connection = await amqp.connect({
    hostname,
    port: Number(port),
    username,
    password: decodeURIComponent(password),
  })
  t.after(() => connection.close())
  const channel = await connection.createChannel()
  const { queue } = await channel.assertQueue(t.name.replace(/\W+/g, '-'), { arguments: args })
  return { queue, channel }
}

function open(t, url, options) {
  const jobs = new Jobs(url, options)
  t.after(() => jobs.close())
  return jobs
}

test('a burst of delayed jobs', async (t) => {
  const { queue, channel } = await declare(t)
  const jobs = open(t, BROKER, { queue, timeout: Number(process.env.TIMEOUT ?? timeout) })
  const ids = new Set(
    await Promise.all(Array.from({ length: Number(BURST) }, (_, i) => jobs.options({ delay: 1 }).send('remind', i))),
  )
  assert.equal(ids.size, Number(BURST))
  await new Promise((resolve) =>
    channel.consume(
      queue,
      ({ properties }) => {
        ids.delete(properties.messageId)
        if (!ids.size) resolve()
      },
      { noAck: true },
    ),
  )
})

test('at and headers', async (t) => {
  const { queue, channel } = await declare(t)
  const jobs = open(t, BROKER, { queue, timeout })
  await jobs.options({ at: new Date(0), headers: { traceparent: 'abc' } }).send('past')
  const now = await channel.get(queue, { noAck: true })
  assert.ok(now)
  assert.deepEqual([JSON.parse(now.content.toString()).headers, now.properties.headers], [{ traceparent: 'abc' }, {}])
  const at = new Date(Date.now() + 300)
  await jobs.options({ at }).send('soon')
  await new Promise((resolve) => channel.consume(queue, resolve, { noAck: true }))
  assert.ok(Date.now() >= at.getTime())
})

test('sendMany tells which jobs were sent', async (t) => {
  const { queue, channel } = await declare(t)
  const jobs = open(t, BROKER, { queue, timeout })
  const batch = Array.from({ length: 1500 }, (_, i) => job('count', i).options({ queue: i === 7 ? 'missing' : queue }))
  const e = await jobs.sendMany(batch).catch((e) => e)
  assert.ok(e instanceof PartlySent)
  const sent = e.results.filter((result) => typeof result === 'string')
  assert.deepEqual([e.results[7] instanceof Unroutable, e.results.filter(Boolean).length], [true, batch.length])
  assert.ok(inspect(e).length < 2000, 'the error is short in a log')
  const arrived = []
  await new Promise((resolve) =>
    channel.consume(queue, (m) => arrived.push(m.properties.messageId) === sent.length && resolve(), { noAck: true }),
  )
  assert.deepEqual([arrived, (await channel.checkQueue(queue)).messageCount], [sent, 0])
})

test('a call may wait longer than one timer can', async (t) => {
  const { queue, channel } = await declare(t)
  const noDelay = t.mock.method(net.Socket.prototype, 'setNoDelay')
  await channel.consume(
    queue,
    ({ properties: { replyTo, correlationId } }) => {
      setTimeout(() => channel.sendToQueue(replyTo, Buffer.from('{"state":"done","result":1}'), { correlationId }), 100)
    },
    { noAck: true },
  )
  assert.equal(
    await open(t, BROKER, { queue, timeout })
      .options({ wait: 30 * 86400 })
      .call('slow'),
    1,
  )
  assert.deepEqual(noDelay.mock.calls.at(-1).arguments, [true], "Nagle's algorithm is off")
})

test('TLS', async (t) => {
  const { queue } = await declare(t)
  const [caFile, certFile, keyFile] = ['cert', 'cert', 'key'].map((name) => `${CERTS}/${name}.pem`)
  const send = (tls, query = '', seconds = timeout) =>
    open(t, TLS_BROKER + query, { queue, tls, timeout: seconds }).send('hello')
  await send({ caFile, certFile, keyFile, serverName: 'broker' })
  await send(
    undefined,
    '?' +
      new URLSearchParams({
        cacertfile: caFile,
        certfile: certFile,
        keyfile: keyFile,
        server_name_indication: 'broker',
      }),
  )
  await assert.rejects(send({ certFile, keyFile, serverName: 'broker' }), { name: 'Unsent', message: /self.signed/ })
  await assert.rejects(send({ caFile, certFile, keyFile, serverName: 'other' }), {
    name: 'Unsent',
    message: /does not match/,
  })
  await assert.rejects(send({ caFile, serverName: 'broker' }, '', 0.5), { name: 'Unsent' })
  await assert.rejects(send({ caFile: keyFile }), { name: 'Unsent', message: /no certificate in/ })
})

test('the program ends after close', async (t) => {
  const { queue } = await declare(t)
  const broker = new URL(BROKER)
  const { hostname, port } = broker
  // This proxy stops reading and writing once it has seen the word "freeze" or a connection.close.
  const proxy = net.createServer({ allowHalfOpen: true }, (near) => {
    const far = net.connect(Number(port), hostname)
    for (const socket of [near, far]) socket.on('error', () => {})
    far.pipe(near)
    near.on('data', (data) => (/freeze|Cheers/.test(data.toString()) ? near.pause() : far.write(data)))
    t.after(() => {
      near.destroy()
      far.destroy()
    })
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => proxy.close())
  broker.port = String(/** @type {net.AddressInfo} */ (proxy.address()).port)
  const run = async (url, seconds, code) => {
    const source = `const jobs = new (require(process.env.SDK).Jobs)('${url}', { queue: '${queue}', timeout: ${seconds} }); (async () => { ${code} })()`
    return (await promisify(execFile)(process.execPath, ['-e', source], { timeout: 1000 * timeout })).stdout.trim()
  }
  const [frozen, unconfirmed, pending] = await Promise.all([
    run(broker, timeout, "await jobs.send('a'); await jobs.close(); console.log('closed')"),
    run(broker, 1, "console.log(await jobs.send('freeze').catch((e) => e.name)); await jobs.close()"),
    run(
      BROKER,
      timeout,
      "const sent = jobs.options({ id: 'sent' }).send('a'); await jobs.close(); console.log(await sent)",
    ),
  ])
  assert.deepEqual([frozen, pending], ['closed', 'sent'])
  assert.match(unconfirmed, /^(Unknown|Unsent)$/) // Unsent if a busy machine has not even connected in time
})

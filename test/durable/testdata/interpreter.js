'use strict'
// Interprets the cases of sdk/testdata/durable.json. It is a worker, or with a file of cases runs them on the fake.
const fs = require('node:fs')
const { setTimeout: pause } = require('node:timers/promises')

const { Discard, Jobs, RateLimited, StepFailed, WaitTimeout, Worker, current, job } = require(`${process.env.SDK}/node`)
const worker = new Worker({ concurrency: 30 })
const isFake = process.argv.length > 2
const log = (path, ...words) => fs.appendFileSync(path, `${words.join(' ')}\n`)

require('./races').register(worker, log)
worker.task('child', ([path, token]) => log(path, 'child', token))
worker.task('unique', (c) => log(c.log, 'child', 'unique'), { unique: 'task' })
worker.task(
  'interpret',
  async (c) => {
    const t = current()
    const trace = []
    const calls = {}
    const heard = new Set()
    const count = (text) => fs.readFileSync(c.log, 'utf8').split(text).length - 1
    const sequence = async (ops, prefix, signal) => {
      for (const op of ops) await operations[op.op](op, prefix + (op.id ?? op.name ?? ''), signal)
    }
    const operations = {
      async step({ name, ms, until, fails, limited, size, slow, attempts, timeout, hangs }, token, signal) {
        const before = [...trace]
        const backoff = slow ? (isFake ? 10 : 0.2) : 0.01
        calls[token] = trace.length
        const result = await t.step(
          name,
          async (options) => {
            log(c.log, 'attempt', token)
            if (hangs && count(`attempt ${token}\n`) <= hangs) await pause(3_600_000, null, options)
            if (ms) await pause(ms)
            while (until && !count(`/${until}\n`)) await pause(10)
            const attempt = count(`attempt ${token}\n`)
            if (attempt <= fails && limited) throw new RateLimited('429', { after: '0.01' })
            if (attempt <= fails) throw new Error(`attempt ${attempt}`)
            log(c.log, 'effect', token, ...before)
            return token.padEnd(size)
          },
          {
            retry: { maxAttempts: attempts, initial: backoff, max: backoff },
            ...(timeout && { timeout: timeout / 1000 }),
            ...(signal && { signal }),
          },
        )
        if (result.trim() !== token) throw new Discard(`${token} has got the result of ${result.trim()}`)
        log(c.log, 'saw', token)
        trace.push(token)
      },
      sleep: ({ name, ms = 0 }, token, signal) => t.sleep(name, ms / 1000, { signal }).then(() => trace.push(token)),
      wait: ({ names, ms = 0 }, token, signal) =>
        t.waitAny(names, ms / 1000, signal && { signal }).then(({ value }) => trace.push(`${token}=${value}`)),
      gather: ({ name, n }, token) =>
        t.gather(name, Array(n).fill(job('child', [c.log, token])), 3600).then(() => trace.push(token)),
      send: ({ random }, token) => t.send('child', [c.log, token, String(random && Math.random())]),
      async loop({ n, body, until }, token, signal) {
        for (let i = 0; i < n && !heard.has(until); i++) await sequence(body, `${token}-${i}/`, signal)
      },
      async try(op, token, signal) {
        try {
          await sequence(op.body, `${token}?/`, signal)
        } catch (e) {
          if (!(e instanceof StepFailed || e instanceof WaitTimeout)) throw e
          trace.push(token)
          await sequence(op.catch, `${token}!/`, signal)
          if (op.raises) throw e
        }
      },
      async listen({ name, body }, token) {
        const listener = t.waitFor(name, 3600).then((value) => {
          heard.add(name)
          trace.push(`${token}=${value}`)
          log(c.log, 'heard', name)
        })
        if (body) await Promise.race([(async () => await listener)(), sequence(body, `${token}/`)])
      },
      async select({ names, n, body }, token) {
        for (let i = 0; i < n; i++) {
          trace.push(
            await Promise.race(names.map((name) => t.waitFor(name, 3600).then((value) => `${token}=${value}`))),
          )
          await sequence(body, `${token}-${i}/`)
        }
      },
      deadline(op, token) {
        const controller = new AbortController()
        t.sleep(op.name, (op.ms ?? 0) / 1000).then(() => controller.abort())
        return this.untilAborted(op, token, controller.signal)
      },
      timer(op, token) {
        return this.untilAborted(op, token, AbortSignal.timeout(op.ms))
      },
      async untilAborted(op, token, signal) {
        try {
          await sequence(op.body, `${token}?/`, signal)
        } catch (e) {
          if (e.name !== 'AbortError') throw e
          trace.push(token)
          await sequence(op.catch, `${token}!/`)
        }
      },
      all: ({ branches }, token, signal) => Promise.all(branches.map((ops) => sequence(ops, `${token}/`, signal))),
      race: ({ branches }, token, signal) => Promise.race(branches.map((ops) => sequence(ops, `${token}/`, signal))),
    }
    log(c.log, 'run')
    await sequence(count('effect /deploy') ? c.changed : c.ops, '/')
    return { trace: [...trace], calls: { ...calls } }
  },
  { durable: true },
)

async function runOnFake(cases) {
  for (const c of cases) {
    const fake = Jobs.fake({ queue: 'work', worker })
    for (let i = 0; i < (c.sends ?? 1); i++) {
      await fake.options(c.unique ? { delay: 5 } : { id: 'job' }).send(c.unique ? 'unique' : 'interpret', c)
    }
    try {
      for (const [i, { name, ms = 0, on }] of (c.signals ?? []).entries()) {
        if (ms || on) await fake.advance(ms / 1000)
        await fake.signal('job', name, i)
      }
      await fake.drain()
      log(c.log, 'result', JSON.stringify((await fake.status('job')).result ?? null))
    } catch (e) {
      log(c.log, 'error', e.message)
    }
  }
}

if (isFake) {
  const cases = JSON.parse(fs.readFileSync(process.argv[2], 'utf8')).values()
  for (let i = 0; i < 20; i++) runOnFake(cases)
} else {
  worker.run()
}

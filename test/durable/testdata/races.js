'use strict'
// The tasks of races_test.go. The test can replace the instance while they wait for the signal "continue".
const fs = require('node:fs')

const { current } = require(`${process.env.SDK}/node`)
const HOUR = 3600

/**
 * step runs a step whose effect is its name, note logs an event, and count says how often the log has a text.
 * @typedef {{step: (name: string) => Promise<void>, note: (event: string) => void, count: (text: string) => number}} Log
 * @type {Record<string, (t: any, log: Log) => Promise<void>>}
 */
const programs = {
  async cart(t, { step }) {
    const cart = { items: [], isOpen: true }
    for (let round = 0; cart.isOpen; round++) {
      await Promise.race([
        t.waitFor('add', HOUR).then((item) => void cart.items.push(item)),
        t.waitFor('checkout', HOUR).then(() => void (cart.isOpen = false)),
      ])
      if (round === 0) await t.waitFor('continue', HOUR)
    }
    await step(`buy:${cart.items}`)
  },
  async decision(t, { step }) {
    let decision
    await Promise.race(['yes', 'no'].map((name) => t.waitFor(name, HOUR).then(() => void (decision = name))))
    await step(`announce:${decision}`)
    await t.waitFor('continue', HOUR)
    await step(`book:${decision}`)
  },
  async balance(t, { step }) {
    let balance = 0
    const book = () =>
      Promise.race([
        t.waitFor('in', HOUR).then((v) => (balance += v)),
        t.waitFor('out', HOUR).then((v) => (balance -= v)),
      ])
    await book()
    await t.waitFor('continue', HOUR)
    await book()
    await step(`balance:${balance}`)
  },
  async reminders(t, { step }) {
    for (let round = 0; round < 3; round++) {
      let paid = false
      await Promise.race([t.waitFor('paid', HOUR).then(() => void (paid = true)), t.sleep('due', 0.02)])
      if (paid) return step('thank')
      await step('remind')
      if (round === 0) await t.waitFor('continue', HOUR)
    }
    await step('collect')
  },
  async deadline(t, { step }) {
    await Promise.race([t.waitFor('packed', HOUR).then(() => step('ship')), t.sleep('deadline', 0.02)])
    await step('refund')
    await t.waitFor('continue', HOUR)
  },
  async voucher(t, { step }) {
    await t.waitFor('continue', HOUR)
    await Promise.race([t.waitFor('pay', 0.1).catch(() => step('cancel')), t.waitFor('voucher', HOUR)])
    await step('ship')
    await t.sleep('survey', 0.5)
  },
  async converted(t, { step }) {
    const next = () => Promise.race(['a', 'b'].map((name) => t.waitFor(name, HOUR).then((v) => `${name}:${v}`)))
    await step(await next())
    await t.waitFor('continue', HOUR)
    await step(await next())
  },
  callback: (t, { step }) => trial(t, step, false),
  function: (t, { step }) => trial(t, step, true),
  rewritten: (t, { step, count }) => trial(t, step, count('deployed') > 0),

  // The deadline of docs/steps.md. The first attempt to ship has its effect, and never ends.
  async fulfil(t, { step, note, count }) {
    const deadline = new AbortController()
    const { signal } = deadline
    void t.sleep('deadline', 1, { signal }).then(() => deadline.abort())
    signal.addEventListener('abort', () => note('expired'))
    try {
      await t.waitFor('packed', HOUR, { signal })
      await t.step('ship', async () => {
        note('effect ship')
        if (count('effect ship') === 1) await new Promise(() => {})
      })
    } catch (error) {
      if (!signal.aborted) throw error
      await step('refund')
    }
  },
}

/** @param {any} t @param {Log['step']} step @param {boolean} inFunction */
async function trial(t, step, inFunction) {
  let cancelled = false
  const listen = async () => {
    await t.waitFor('cancel', HOUR)
    cancelled = true
  }
  const listener = inFunction ? listen() : t.waitFor('cancel', HOUR).then(() => void (cancelled = true))
  await Promise.race([listener, t.sleep('trial', 0.02)])
  await t.waitFor('continue', HOUR)
  await step(cancelled ? 'close' : 'charge')
}

/** @param {any} worker @param {(path: string, event: string) => void} log */
exports.register = (worker, log) => {
  for (const [name, program] of Object.entries(programs)) {
    const task = (/** @type {string} */ path) =>
      program(current(), {
        step: (effect) => current().step(effect, () => log(path, `effect ${effect}`)),
        note: (event) => log(path, event),
        count: (text) => fs.readFileSync(path, 'utf8').split(text).length - 1,
      })
    worker.task(name, task, { durable: true })
  }
}

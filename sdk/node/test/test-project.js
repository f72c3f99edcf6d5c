'use strict'
// A sender without a URL refuses another project's broker, and never its own.
const assert = require('node:assert/strict')
const fs = require('node:fs')
const os = require('node:os')
const { join } = require('node:path')
const { test } = require('node:test')
const { Endpoint } = require('../endpoint')
const { refusal } = require('../project')

// Each case lists the directories and links to create, where the sender runs, and what the broker announces.
const CASES = JSON.parse(fs.readFileSync(join(__dirname, '../../testdata/projects.json'), 'utf8'))

/** Creates the files of a case, changes to the sender's directory, and returns the top directory. */
function enter(t, { dirs, links = {}, cwd }) {
  const top = fs.realpathSync(fs.mkdtempSync(join(os.tmpdir(), 'project-')))
  t.after(() => {
    process.chdir(__dirname)
    fs.rmSync(top, { recursive: true })
  })
  for (const name of dirs) fs.mkdirSync(join(top, name), { recursive: true })
  for (const [name, target] of Object.entries(links)) fs.symlinkSync(join(top, target), join(top, name))
  process.chdir(join(top, cwd))
  process.env.HOME = join(top, 'home')
  return top
}

for (const each of CASES) {
  test(each.name, (t) => {
    const top = enter(t, each)
    const server = Object.fromEntries(Object.entries(each.server).map(([key, name]) => [key, join(top, name)]))
    const got = refusal(server, each.state_dir ? join(top, each.state_dir) : '')
    if (!each.refused) return assert.equal(got, '')
    const want = `Its data is in ${join(top, each.refused.theirs)}, and this project's is in ${join(top, each.refused.ours)}.`
    assert.ok(got.includes(want), `got ${got}, want ${want}`)
  })
}

test('a deleted working directory refuses nothing', (t) => {
  const top = enter(t, { dirs: ['shop/magne-data', 'old'], cwd: 'old' })
  fs.rmdirSync(join(top, 'old'))
  assert.equal(refusal({ data_dir: join(top, 'shop/magne-data') }, ''), '')
})

test('only a local default address outside workers is checked', (t) => {
  const top = enter(t, { dirs: ['shop/magne-data', 'blog/magne-data'], cwd: 'blog' })
  const server = { data_dir: join(top, 'shop/magne-data') }
  const { env } = process
  t.after(() => (process.env = env))
  for (const [variables, isRefused] of [
    [{}, true],
    [{ MAGNE_BROKER_EMBEDDED_LISTEN: '0.0.0.0:5673' }, true],
    [{ MAGNE_BROKER_EMBEDDED_LISTEN: 'mq.example:5672' }, false],
    [{ MAGNE_BROKER_URL: 'amqp://127.0.0.1/' }, false],
    [{ MAGNE_POOL: 'work' }, false],
  ]) {
    process.env = /** @type {NodeJS.ProcessEnv} */ (variables)
    assert.equal(Boolean(Endpoint.ofEnvironment().refusal(server)), isRefused, JSON.stringify(variables))
  }
  assert.equal(new Endpoint('amqp://127.0.0.1/').refusal(server), '')
})

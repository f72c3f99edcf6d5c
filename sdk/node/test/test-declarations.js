'use strict'
// tsc does not compare index.d.ts with the code that it describes.
const assert = require('node:assert/strict')
const fs = require('node:fs')
const test = require('node:test')
/** @type {any} */
const sdk = require('..')

const declarations = fs.readFileSync(`${__dirname}/../index.d.ts`, 'utf8')

test('the package exports every declared class, function and constant', () => {
  const names = [...declarations.matchAll(/^export (?:class|function|const) (\w+)/gm)].map(([, name]) => name)
  assert.ok(names.includes('Worker'))
  assert.deepEqual(
    names.filter((name) => !(name in sdk)),
    [],
  )
})

const fake = sdk.Jobs.fake({ queue: 'q' })
const objects = {
  Jobs: new sdk.Jobs('amqp://127.0.0.1', { queue: 'q' }),
  FakeJobs: fake,
  Worker: new sdk.Worker(),
  Context: sdk.current(),
  Step: sdk.job('a'),
  Chain: fake.chain(sdk.job('a')),
}
for (const [type, object] of Object.entries(objects)) {
  test(`${type} has every declared member`, () => {
    const [body] = declarations.match(new RegExp(`^export (?:class|interface) ${type}\\b[^]*?^}`, 'm'))
    const members = [...body.matchAll(/^ {2}(static )?(?:readonly )?(\w+)[<(:]/gm)]
    assert.notEqual(members.length, 0)
    assert.deepEqual(
      members
        .filter(([, isStatic, name]) => !(name in (isStatic ? object.constructor : object)))
        .map(([, , name]) => name),
      [],
    )
  })
}

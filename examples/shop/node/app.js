'use strict'
// The shop's application: sends, calls and chains the tasks of worker.js.
const { Jobs, RESULT, job } = require('../../../sdk/node') // or 'magne-actors' if the package is installed

const jobs = new Jobs(process.env.AMQP_URL || 'amqp://guest:guest@127.0.0.1:5672/', { queue: 'shop' })

const order = (customer, items) =>
  jobs.chain(job('price', items), job('charge', customer, RESULT), job('ship', customer))

async function main() {
  console.log('sent:', await jobs.options({ id: 'welcome-ada' }).send('mail', 'ada', 'welcome'))
  console.log('called:', await jobs.call('price', ['tea', 'cup']))
  console.log('chained:', await order('ada', ['tea', 'cup']).call())
  await order('ada', ['cake'])
    .call()
    .catch((e) => console.log('failed:', e.message))
}

main().finally(() => jobs.close())

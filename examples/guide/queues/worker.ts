import { Jobs, Worker, current, define } from 'magne-actors'

const reindex = define<[{ product: number }]>('reindex', { queue: 'fast' })
const resize = define<[product: number]>('resize', { queue: 'slow' })

const worker = new Worker({ concurrency: 20, jobs: new Jobs({ queue: 'fast' }) })
const pool = process.env.MAGNE_POOL

worker.task(reindex, ({ product }) => `indexed ${product} in ${pool}`, { unique: 'kwarg:product' })
worker.task(resize, (product) => {
  current().send(reindex, { product })
  return `resized ${product} in ${pool}`
})
worker.task('sweep', () => `swept in ${pool}`)
worker.schedule('sweep', { every: '15m' })

await worker.run()

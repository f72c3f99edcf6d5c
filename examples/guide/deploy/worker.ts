import { Worker, current } from 'magne-actors'

const worker = new Worker()

worker.task('sync_account', (account: number) => `synced ${account}`, { maxRunning: 1, per: 'arg:0' })
worker.task('sync', (account: number) => void current().send('sync_account', account))

await worker.run()

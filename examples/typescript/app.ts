// The web application, which sends the jobs.
import express from 'express'
import { Jobs } from 'magne-actors'
import { z } from 'zod'
import { Export, exportCsv, mail } from './tasks.js'

const jobs = new Jobs(process.env.MAGNE_BROKER_URL, { queue: 'exports', recordQueued: true })
const app = express().use(express.json())

app.post('/exports', async (req, res) => {
  const headers = { 'request-id': req.get('x-request-id') ?? crypto.randomUUID() }
  // This only rejects a bad request. Send the original body, or the worker would transform it a second time.
  Export.parse(req.body)
  res.status(202).json({ id: await jobs.options({ headers }).send(exportCsv, req.body) })
})

app.get('/exports/:id', async (req, res) => {
  const { state, progress, result } = await jobs.status(req.params.id, exportCsv) // result is { url: string }
  res.json({ state, progress, result })
})

app.delete('/exports/:id', async (req, res) => res.json({ state: (await jobs.cancel(req.params.id)).state }))

app.post('/reminders', async (req, res) => {
  // returns once the broker has the jobs
  const { at, users } = z.object({ at: z.coerce.date(), users: z.array(z.email()) }).parse(req.body)
  res.status(202).json(
    await jobs.options({ at }).sendMany(
      mail,
      users.map((to) => [to, 'Your trial ends soon']),
    ),
  )
})

app.use(((error, _req, res, next) => {
  if (error instanceof z.ZodError) res.status(400).json(error.issues)
  else next(error)
}) satisfies express.ErrorRequestHandler)

const port = Number(process.env.PORT ?? 3000)
const server = app.listen(port, '127.0.0.1', (error) => {
  if (error) throw error
  console.log(`listening on http://127.0.0.1:${port}`)
})
process.once('SIGTERM', () => server.close(() => jobs.close()))

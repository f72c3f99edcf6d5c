// worker.ts
import { worker } from './handlers.js'

void worker.run()

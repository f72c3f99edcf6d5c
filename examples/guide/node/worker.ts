// worker.ts
import { worker } from './handlers.ts'

void worker.run()

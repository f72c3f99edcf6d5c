import { NestFactory } from '@nestjs/core'
import { Worker } from 'magne-actors'
import { AppModule, MailService } from './app.module'

async function main(): Promise<void> {
  const worker = new Worker()
  const app = await NestFactory.createApplicationContext(AppModule)
  worker.task('welcome', (name: string) => app.get(MailService).welcome(name))
  await worker.run({ close: () => app.close() })
}
void main()

// Sends a job through the injectable client, as a controller would.
import { NestFactory } from '@nestjs/core'
import { AppModule, JobsService } from './app.module'

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule)
  const jobs = app.get(JobsService)
  const id = await jobs.send('welcome', 'ada')
  console.log((await jobs.status(id)).state)
  console.log(await jobs.wait(id))
  await app.close()
}
void main()

import { Injectable, Module, type OnModuleDestroy } from '@nestjs/common'
import { Jobs } from 'magne-actors'

@Injectable()
export class JobsService extends Jobs implements OnModuleDestroy {
  constructor() {
    super({ queue: 'work', recordQueued: true })
  }

  onModuleDestroy(): Promise<void> {
    return this.close()
  }
}

@Injectable()
export class Templates {
  greeting(name: string): string {
    return `Welcome, ${name}`
  }
}

@Injectable()
export class MailService implements OnModuleDestroy {
  constructor(private readonly templates: Templates) {}

  welcome(name: string): string {
    return this.templates.greeting(name)
  }

  onModuleDestroy(): void {
    console.log('the mail service is closed')
  }
}

@Module({ providers: [JobsService, Templates, MailService] })
export class AppModule {}

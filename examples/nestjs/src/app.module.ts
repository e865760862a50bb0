import { type MiddlewareConsumer, Module } from '@nestjs/common'
import { HttpAdapterHost } from '@nestjs/core'
import { Cluster, createCluster, readSecrets } from 'tribeline'
import { clusterSession, readyHandler } from 'tribeline/http'
import { AppController } from './app.controller'

const join = () => createCluster({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) })

@Module({ controllers: [AppController], providers: [{ provide: Cluster, useFactory: join }] })
export class AppModule {
  constructor(
    private readonly cluster: Cluster,
    private readonly host: HttpAdapterHost,
  ) {}

  configure(consumer: MiddlewareConsumer) {
    consumer.apply(readyHandler(this.cluster)).forRoutes('ready')
    consumer.apply(clusterSession({ cluster: this.cluster })).forRoutes('{*all}')
  }

  beforeApplicationShutdown(signal?: string) {
    const server = this.host.httpAdapter.getHttpServer()
    return this.cluster.drain({ server, graceMs: signal === 'SIGTERM' ? 5_000 : 0 })
  }
}

import { NestFactory } from '@nestjs/core'
import { createCluster, readSecrets } from 'tribeline'
import { clusterSession, readyHandler } from 'tribeline/http'
import { AppModule } from './app.module'

NestFactory.create(AppModule).then(async app => {
  const cluster = await createCluster({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) })
  app.use('/ready', readyHandler(cluster)).use(clusterSession({ cluster }))
  cluster.drainOnSignal({ cleanup: () => app.close() })
  await app.listen(process.env.PORT ?? 3000)
})

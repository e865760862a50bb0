import type { INestApplication } from '@nestjs/common'
import { IoAdapter } from '@nestjs/platform-socket.io'
import type { ServerOptions } from 'socket.io'
import type { Cluster } from 'tribeline'
import { createAdapter } from 'tribeline/socket.io'

export class ClusterIoAdapter extends IoAdapter {
  constructor(
    app: INestApplication,
    private readonly cluster: Cluster,
  ) {
    super(app)
  }

  override createIOServer(port: number, options?: ServerOptions) {
    return super.createIOServer(port, { ...options, adapter: createAdapter(this.cluster) } as ServerOptions)
  }
}

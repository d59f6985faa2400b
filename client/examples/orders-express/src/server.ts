// Starts the service on PORT, until SIGINT or SIGTERM.
import { once } from 'node:events';
import { shutdownSignal } from 'millstream-client';
import { createApp } from './app.js';
import { connect, provider } from './shop.js';

const client = connect();
const app = await createApp(client);
const server = app.listen(Number(process.env.PORT ?? 8000), '127.0.0.1');
await once(server, 'listening');

await once(shutdownSignal(), 'abort');
// A feed never ends by itself.
setTimeout(() => server.closeAllConnections(), 2000).unref();
await once(server.close(), 'close');
await Promise.all([client.close(), provider.shutdown()]);

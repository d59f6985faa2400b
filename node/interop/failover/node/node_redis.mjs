// node-redis with Sentinel or with the cluster protocol.
import { createCluster, createSentinel, SocketTimeoutError } from 'redis';
import { ca, recommended, reportError, run, settings } from './program.mjs';

const { stream } = settings;
const tls = ca && { tls: true, ca };
// socketTimeout also closes idle connections, which pingInterval prevents. The default strategy does not reconnect after it.
const options = {
  name: settings.name,
  ...settings.login,
  ...recommended({ pingInterval: 1000 }),
  socket: { ...tls, ...recommended({ socketTimeout: 3000, connectTimeout: 1000, reconnectStrategy: 100 }) },
};

/** @param {import('./program.mjs').Address[]} addresses */
const withSentinel = (addresses) =>
  createSentinel({
    name: 'mymaster',
    sentinelRootNodes: addresses,
    nodeClientOptions: options,
    sentinelClientOptions: {
      ...settings.sentinelLogin,
      ...recommended({ pingInterval: 500 }),
      socket: { ...tls, ...recommended({ socketTimeout: 1500, connectTimeout: 1000 }) },
    },
  });

/** @param {import('./program.mjs').Address[]} addresses */
const withCluster = (addresses) =>
  createCluster({
    rootNodes: addresses.map((socket) => ({ socket })),
    defaults: options,
    ...recommended({ topologyRefreshOnReconnectionAttemptStrategy: 1 }),
  });

await run(async (addresses) => {
  const client = settings.discovery === 'sentinel' ? withSentinel(addresses) : withCluster(addresses);
  await client.on('error', reportError).connect();
  return {
    add: () => client.xAdd(stream, '*', { customer: 'Ada' }),
    read: async (id) => {
      /** @type {{ messages: { id: string }[] }[] | null} */
      const reply = await client.xReadGroup('workers', 'worker', { key: stream, id }, { BLOCK: 1000 });
      return reply?.[0].messages.map((message) => message.id) ?? [];
    },
    acknowledge: (id) => client.xAck(stream, 'workers', id),
    // The cluster client asks for the slots again only after MOVED, or if it cannot reconnect.
    closeIfStuck: (error) => {
      const isStuck = settings.discovery === 'cluster' && error instanceof SocketTimeoutError;
      if (isStuck) client.destroy();
      return isStuck;
    },
  };
});

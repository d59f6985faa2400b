// ioredis with Sentinel or with the cluster protocol.
import { Cluster, Redis } from 'ioredis';
import { ca, recommended, reportError, run, settings } from './program.mjs';

const { stream } = settings;
const tls = ca && { ca };
const options = {
  connectionName: settings.name,
  tls,
  ...settings.login,
  ...recommended({ socketTimeout: 3000, connectTimeout: 1000 }),
};

/** @type {(addresses: import('./program.mjs').Address[], isConsumer: boolean) => Redis} */
const withSentinel = (addresses, isConsumer) =>
  new Redis({
    sentinels: addresses,
    name: 'mymaster',
    role: isConsumer && settings.discovery === 'replica' ? 'slave' : 'master',
    sentinelUsername: settings.sentinelLogin?.username,
    sentinelPassword: settings.sentinelLogin?.password,
    sentinelTLS: tls,
    enableTLSForSentinelMode: tls !== undefined,
    ...options,
    ...recommended({ sentinelCommandTimeout: 1000, failoverDetector: true, disconnectTimeout: 100 }),
  });

/** @type {(host: string, done: (error: null, host: string) => void) => void} */
const keepName = (host, done) => done(null, host);
/** @param {import('./program.mjs').Address[]} addresses */
const withCluster = (addresses) => new Cluster(addresses, { redisOptions: options, ...(tls && { dnsLookup: keepName }) });

await run(async (addresses, isConsumer) => {
  const client = settings.discovery === 'cluster' ? withCluster(addresses) : withSentinel(addresses, isConsumer);
  client.on('error', reportError);
  return {
    add: () => client.xadd(stream, '*', 'customer', 'Ada'),
    read: async (position) => {
      /** @type {[string, [string, string[]][]][] | null} */
      const reply = await client.xreadgroup('GROUP', 'workers', 'worker', 'BLOCK', 1000, 'STREAMS', stream, position);
      return reply?.[0][1].map(([id]) => id) ?? [];
    },
    acknowledge: (id) => client.xack(stream, 'workers', id),
  };
});

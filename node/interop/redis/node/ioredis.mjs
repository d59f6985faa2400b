// ioredis for python/failover.py. It does all retries itself: of commands without a reply, without a limit, and after temporary errors.
import Redis from 'ioredis';
import { address, plainCalls, protocol, serve, TEMPORARY, tls, user } from './support.mjs';

const redis = new Redis({
  ...address,
  ...user,
  tls,
  protocol,
  maxRetriesPerRequest: null,
  retryStrategy: (times) => Math.min(times * 50, 500),
  // 2 also sends the command again.
  reconnectOnError: (error) => (TEMPORARY.test(error.message) ? 2 : false),
});
redis.on('error', () => {});

await serve(plainCalls((name, ...words) => redis[name](...words)), () => false);

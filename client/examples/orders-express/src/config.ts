// The settings, from environment variables. The library reads those of the connection itself.

function number(name: string, otherwise: number): number {
  const value = Number(process.env[name] || otherwise);
  if (!Number.isFinite(value) || value < 0) throw new Error(`${name} must be a number from 0 on, not '${process.env[name]}'`);
  return value;
}

export const config = {
  host: process.env.LISTEN_HOST || '127.0.0.1',
  port: number('PORT', 3000),

  stream: '{shop}:orders',
  confirmed: '{shop}:confirmed',
  dead: '{shop}:dead',
  group: 'order-workers',
  // The number of orders and of results that are kept. It must exceed any lag, since trimmed entries are not delivered.
  maxLength: number('STREAM_MAXLEN', 100_000),

  concurrency: number('CONCURRENCY', 8),
  // After this time, the orders of an instance that has crashed go to the others.
  leaseMs: number('LEASE_MS', 30_000),
  handlerTimeoutMs: number('HANDLER_TIMEOUT_MS', 60_000),
  backoffMs: number('BACKOFF_MS', 1000),
  maxDeliveries: number('MAX_DELIVERIES', 5),
  // The proportion of attempts that fail, as with a payment service.
  failureRate: number('FAILURE_RATE', 0.1),

  alertLag: number('ALERT_LAG', 1000),
  alertPendingMs: number('ALERT_PENDING_MS', 120_000),
};

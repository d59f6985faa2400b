// The workers: `worker.js totals` keeps the total of each order, and `worker.js reports` has work each night.
import { shutdownSignal } from 'millstream-client';
import { keepTotals, writeReports } from './handlers.js';
import { connect, provider } from './shop.js';

const group = process.argv[2];
if (group !== 'totals' && group !== 'reports') throw new Error('usage: worker.js totals|reports');
const client = connect();
await (group === 'totals' ? keepTotals : writeReports)(client, shutdownSignal());
await Promise.all([client.close(), provider.shutdown()]);

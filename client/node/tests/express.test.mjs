// Tests two instances of client/examples/orders-express over HTTP.
import assert from 'node:assert/strict';
import { all, killed, leader, run, scenario, start, until, upTo } from './support.mjs';

const cwd = '../orders-express';
const order = (orderId, sku = 'article-1') => ({ orderId, customer: 'Zoë', items: [{ sku, price: 2.5, quantity: 4 }] });

async function serve(t) {
  const env = { ...process.env, PORT: 0, LEASE_MS: 2000, BACKOFF_MS: 1, MAX_DELIVERIES: 10, ALERT_LAG: 0, ALERT_PENDING_MS: 0 };
  const child = start(t, ['node', 'dist/server.js'], { cwd, env });
  const [url] = await until(() => child.output.match(/http:\S+/));
  const call = async (path, options) => {
    const response = await fetch(url + path, options);
    return { status: response.status, ...(await response.json()) };
  };
  const post = (body) => call('/orders', { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  return { child, get: call, post };
}

scenario('orders-express', async ({ t, client }) => {
  await run('npm', ['run', 'build'], { cwd }).catch((error) => assert.fail(error.stdout));
  const [a, b] = await Promise.all([serve(t), serve(t)]);
  const finished = () => until(() => a.get('/stream/info').then(({ groups: [{ lag, pending }] }) => lag === 0 && pending === 0));

  await t.test('refuses invalid requests', async () => {
    for (const body of [null, [], {}, order(7), order('a b'), { ...order('a'), items: [null] }]) {
      assert.equal((await a.post(body)).status, 400);
    }
    for (const query of ['count=0', 'count=x', 'start=x', 'end=1-1&end=2-2']) {
      assert.equal((await a.get(`/orders/history?${query}`)).status, 400);
    }
    assert.equal((await a.get('/stream/info')).stream.length, 0);
  });

  await t.test('confirms each order once, although it is sent twice and the leader is killed', async () => {
    const ids = upTo(40).map((n) => `order-${n + 10}`);
    const node = await leader();
    const first = ids.map((id) => a.post(order(id)));
    await first[0];
    const stored = async (posts) => (await Promise.all(posts)).map(({ status, messageId }) => [status, messageId]);
    await killed(node, async () => assert.deepEqual(await stored(ids.map((id) => b.post(order(id)))), await stored(first)));
    assert.equal((await b.post(order(ids[0]))).duplicate, true);
    assert.equal((await b.post(order(ids[0], 'another'))).status, 409);
    await finished();
    const confirmed = await all(client.range('{shop}:confirmed'));
    assert.deepEqual(confirmed.map(({ fields }) => `${fields.orderId} ${fields.total}`).sort(), ids.map((id) => `${id} 10`));
  });

  await t.test('shows the history, the lag and dead letters', async () => {
    await client.pauseGroup('{shop}:orders', 'order-workers');
    const { status, orderId, messageId } = await a.post(order(undefined, 'discontinued'));
    assert.equal(status, 201);
    assert.deepEqual((await b.get('/orders/history?count=1&order=desc')).orders, [{ id: messageId, data: order(orderId, 'discontinued') }]);
    assert.deepEqual((await b.get('/alerts')).alerts, [{ alert: 'lag', entries: 1, limit: 0 }]);
    await client.resumeGroup('{shop}:orders', 'order-workers');
    await finished();
    assert.deepEqual((await b.get('/orders/dead')).orders.map(({ data }) => data.orderId), [orderId]);
    assert.equal((await b.get('/health')).deadLettered, 1);
  });

  await t.test('shows an entry that stays pending', async () => {
    await client.updatePolicy('{shop}:orders', 'order-workers', { backoff: { minMs: 1e6, maxMs: 1e6 } });
    const id = await client.append('{shop}:orders', { data: 'not JSON' });
    await until(async () => (await a.get('/alerts')).alerts[0]?.entry === id);
    assert.deepEqual((await a.get('/orders/pending')).orders.map((entry) => entry.id), [id]);
  });

  await t.test('ends with SIGTERM, and fails without its group', async () => {
    a.child.kill('SIGTERM');
    assert.deepEqual(await a.child.ended, [0, null]);
    await client.deleteStream('{shop}:orders');
    assert.deepEqual(await b.child.ended, [1, null]);
  });
});

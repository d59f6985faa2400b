import { promisify } from 'node:util';

/**
 * Appends an order and returns its id. A repetition within 5 minutes returns the same id and appends nothing.
 * @param {any} client a stub of StreamService
 * @param {string} stream
 * @param {string} order
 * @returns {Promise<string>}
 */
export async function produce(client, stream, order) {
  // Without Buffer.from, the strings would be decoded as base64.
  const fields = [{ name: Buffer.from('order'), value: Buffer.from(order) }];
  const { id } = await promisify(client.Append).call(client, { stream, fields, request: { key: `${stream}/${order}` } });
  return `${id.ms}-${id.seq}`;
}

// The host in the address of a node.

import { BlockList, isIPv6 } from 'node:net';

const LOOPBACK = new BlockList();
LOOPBACK.addSubnet('127.0.0.0', 8);
LOOPBACK.addAddress('::1', 'ipv6');

/** The host of `host:port`, without brackets. */
export function hostOf(address: string): string {
  return address.replace(/^\[|\]?:\d+$/g, '');
}

/** Whether `host` is an IP address of the loopback interface. */
export function isLoopback(host: string): boolean {
  return LOOPBACK.check(host, isIPv6(host) ? 'ipv6' : 'ipv4');
}

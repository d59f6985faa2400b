// How a client connects to a cluster.

import { hostOf, isLoopback } from './address.js';
import * as check from './check.js';
import { invalid } from './errors.js';
import { Login, passwordFromFile } from './login.js';
import { Certificates, readFiles } from './tls.js';
import type { OpenTelemetry } from './tracing.js';

/**
 * The contents of PEM files, or their paths. Files are read for each connection, so they can be renewed.
 * Without `ca`, the roots of Node.js are trusted. `cert` and `key` identify the client.
 */
export interface TlsOptions {
  ca?: string | Buffer;
  cert?: string | Buffer;
  key?: string | Buffer;
  caFile?: string;
  certFile?: string;
  keyFile?: string;
}

export interface ClientOptions {
  /** All nodes as `host[:port]`, in an array or separated by commas. Default: 127.0.0.1:7420. */
  endpoints?: string | readonly string[];
  user?: string;
  /** Without `tls`, it is sent only to this machine, unless all endpoints are written as `http://host[:port]`. */
  password?: string;
  /** Default: no encryption. */
  tls?: TlsOptions;
  /**
   * The time limit of a call with all its retries, or of each page. It should exceed a failover.
   * Default: 10,000, plus the time that a large request or page needs on a link of 1 Mbit/s.
   */
  timeoutMs?: number;
  /**
   * The module `@opentelemetry/api`. The client then makes spans with its global tracer provider, and continues the trace of each entry in
   * its handler. Default: no tracing.
   */
  tracing?: OpenTelemetry;
}

/** The options after their check. */
export interface Settings {
  addresses: string[];
  login?: Login;
  tls?: Certificates;
  timeoutMs?: number;
}

const DEFAULT_PORT = 7420;
const ADDRESS = /^(?:http:\/\/)?([\w.-]{1,253}|\[[\da-f:.]{2,45}\])(?::(\d{1,5}))?$/i;

/** Reads MILLSTREAM_ENDPOINTS, _USER, _PASSWORD, _PASSWORD_FILE and _TLS_*. Throws InvalidArgumentError for an unreadable file. */
export function optionsFromEnv(): ClientOptions {
  const variable = (name: string): string | undefined => process.env[`MILLSTREAM_${name}`] || undefined;
  const user = variable('USER');
  const file = variable('PASSWORD_FILE');
  const paths = { caFile: variable('TLS_CA'), certFile: variable('TLS_CERT'), keyFile: variable('TLS_KEY') };
  return {
    endpoints: variable('ENDPOINTS'),
    user,
    password: user && (file ? passwordFromFile(user, file) : variable('PASSWORD')),
    tls: Object.values(paths).some(Boolean) ? readFiles(paths, (part) => `MILLSTREAM_TLS_${part.toUpperCase()}`) : undefined,
  };
}

export function toSettings(options: ClientOptions): Settings {
  check.object('options', options, ['endpoints', 'user', 'password', 'tls', 'timeoutMs', 'tracing']);
  const { endpoints = '127.0.0.1', tls, timeoutMs } = options;
  const listed = typeof endpoints === 'string' ? endpoints.split(',') : check.list('endpoints', endpoints);
  if (listed.length === 0) throw invalid('endpoints', 'at least one is needed');
  const addresses = [...new Set(listed.map(toAddress))];
  const login = toLogin(options);
  const allowsClearText = addresses.every(isLocal) || listed.every((endpoint) => endpoint.trim().startsWith('http://'));
  if (login && tls === undefined && !allowsClearText) {
    throw invalid('endpoints', 'the password would be sent without encryption: use TLS, or name all endpoints as http://HOST');
  }
  return {
    addresses,
    login,
    tls: tls === undefined ? undefined : new Certificates(tls),
    timeoutMs: timeoutMs === undefined ? undefined : check.integer('timeoutMs', timeoutMs, 1, check.TIMER_MS_MAX),
  };
}

function toAddress(endpoint: string, index: number): string {
  const text = check.text('endpoints', endpoint).trim();
  const match = ADDRESS.exec(text);
  const port = Number(match?.[2] ?? DEFAULT_PORT);
  // The text is not repeated, because a URL can contain a password.
  if (!match || port < 1 || port > 65_535) throw invalid('endpoints', `number ${index + 1} ${problemOf(text)}`);
  return `${match[1]}:${port}`;
}

function problemOf(endpoint: string): string {
  if (/^(redis|valkey)s?:\/\//i.test(endpoint)) return `is a URL for Redis clients: use host:port with the node's gRPC port, by default ${DEFAULT_PORT}`;
  if (/^https:\/\//i.test(endpoint)) return 'begins with https://: use host:port, and the option tls or MILLSTREAM_TLS_CA';
  if (/^http:\/\//i.test(endpoint)) return 'is not http://host or http://host:port: it can have no user and no path';
  return 'is not host or host:port';
}

function isLocal(address: string): boolean {
  const host = hostOf(address);
  return host === 'localhost' || isLoopback(host);
}

function toLogin({ user, password }: ClientOptions): Login | undefined {
  if ((user === undefined) !== (password === undefined)) throw invalid('user', 'user and password must be given together');
  return user === undefined || password === undefined ? undefined : new Login(user, password);
}

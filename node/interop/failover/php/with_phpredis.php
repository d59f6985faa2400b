<?php
// phpredis with Sentinel or with the cluster protocol. The settings and the output are those that ../workload.py describes.
declare(strict_types=1);

define('SETTINGS', json_decode(getenv('SETTINGS'), true, flags: JSON_THROW_ON_ERROR));
const STREAM = SETTINGS['stream'];
// Between two entries, and before the next attempt after an error.
const PAUSE_MICROSECONDS = 100_000;

function report(string $kind, string $text): void
{
    printf("%.3f %s %s\n", microtime(true), $kind, $text);
}

/** The user and the password in the setting `$name`, or null. */
function login(string $name): ?array
{
    return empty(SETTINGS[$name]) ? null : [SETTINGS[$name]['username'], SETTINGS[$name]['password']];
}

/** RedisSentinel is a connection to one Sentinel, so the program must try them in turn. */
function findMaster(array $addresses, string $scheme): array
{
    foreach ($addresses as [$host, $port]) {
        try {
            $sentinel = new RedisSentinel($scheme.$host, $port, 1, null, 0, 1, login('sentinelLogin'));
            if ($master = $sentinel->getMasterAddrByName('mymaster')) {
                return $master;
            }
        } catch (RedisException $error) {
            report('error', "Sentinel $host:$port: {$error->getMessage()}");
        }
    }
    throw new RedisException('no Sentinel knows the master');
}

function withSentinel(array $addresses): Redis
{
    $scheme = isset(SETTINGS['ca']) ? 'tls://' : '';
    [$host, $port] = findMaster($addresses, $scheme);
    $client = new Redis();
    $client->connect($scheme.$host, (int) $port, 1, null, 0, 3);
    if ($login = login('login')) {
        $client->auth($login);
    }
    $client->client('setname', SETTINGS['name']);
    return $client;
}

function withCluster(array $addresses): RedisCluster
{
    $seeds = array_map(fn (array $address) => implode(':', $address), $addresses);
    $tls = isset(SETTINGS['ca']) ? ['cafile' => SETTINGS['ca']] : null;
    $client = new RedisCluster(null, $seeds, 1, 3, false, login('login'), $tls);
    $client->client(STREAM, 'setname', SETTINGS['name']);
    return $client;
}

/** For most errors of the server, phpredis returns false instead of throwing. */
function checked(Redis|RedisCluster $client, mixed $reply): mixed
{
    return $reply === false ? throw new RedisException($client->getLastError() ?? 'no reply') : $reply;
}

function produce(Redis|RedisCluster $client): void
{
    report('added', checked($client, $client->xAdd(STREAM, '*', ['customer' => 'Ada'])));
    usleep(PAUSE_MICROSECONDS);
}

function consume(Redis|RedisCluster $client): void
{
    // The entries of a reply that was lost are pending.
    foreach (['0', '>'] as $position) {
        $reply = checked($client, $client->xReadGroup('workers', 'worker', [STREAM => $position], 100, 1000));
        foreach (array_keys($reply[STREAM] ?? []) as $id) {
            report('received', $id);
            checked($client, $client->xAck(STREAM, 'workers', [$id]));
        }
    }
}

// RedisSentinel has no TLS options before version 6, so it gets the CA through the default of OpenSSL.
if (isset(SETTINGS['ca'])) {
    putenv('SSL_CERT_FILE='.SETTINGS['ca']);
}
[$step, $addresses] = match ($argv[1]) {
    'produce' => [produce(...), SETTINGS['addresses']],
    'consume' => [consume(...), array_reverse(SETTINGS['addresses'])],
};
$client = null;
while (true) {
    try {
        $client ??= SETTINGS['discovery'] === 'cluster' ? withCluster($addresses) : withSentinel($addresses);
        $step($client);
    } catch (RedisException|RedisClusterException $error) {
        report('error', $error->getMessage());
        // Redis knows only one address. RedisCluster asks only other primaries for the slots, and there are none.
        $client = null;
        usleep(PAUSE_MICROSECONDS);
    }
}

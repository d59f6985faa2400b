<?php
// Laravel: many delayed jobs of 1 kB are due. In the next pop(), one script moves all of them to the queue and returns them.
declare(strict_types=1);

require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';
require __DIR__.'/workload.php';

use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

const BATCH = 1000;

function payload(int $number): string
{
    return json_encode(['id' => "job-$number", 'job' => 'Send', 'data' => str_repeat('x', 1000), 'attempts' => 0]);
}

// PHP holds the reply with all jobs, and its default limit is 128 MB.
ini_set('memory_limit', '-1');
$total = (int) (getenv('BACKLOG_SIZE') ?: 10_000);
$container = new Container();
$manager = new RedisManager($container, 'phpredis', ['default' => ['host' => $argv[1], 'port' => (int) $argv[2], 'read_timeout' => 300]]);
$queue = new RedisQueue($manager, 'jobs-'.bin2hex(random_bytes(8)));
$queue->setContainer($container);
$redis = $manager->connection()->client();
$key = $queue->getQueue(null);

foreach (array_chunk(range(0, $total - 1), BATCH) as $numbers) {
    // The scores are times in 1970, which also fix the order.
    $redis->zAdd("$key:delayed", ...array_merge(...array_map(fn (int $number) => [$number, payload($number)], $numbers)));
}
check('delayed jobs', $redis->zCard("$key:delayed"), $total);

$began = microtime(true);
$job = $queue->pop();
$seconds = microtime(true) - $began;

// phpredis does not throw the error of a script, so Laravel sees an empty queue.
check('the error of pop()', $redis->getLastError(), null);
check('the first job', $job?->getJobId(), 'job-0');
check('delayed jobs', $redis->zCard("$key:delayed"), 0);
check('reserved jobs', $redis->zCard("$key:reserved"), 1);
check('waiting jobs', $redis->lLen($key), $total - 1);
check('notifications', $redis->lLen("$key:notify"), $total - 1);
for ($first = 1; $first < $total; $first += BATCH) {
    $expected = array_map('payload', range($first, min($first + BATCH, $total) - 1));
    check("the jobs from $first on are intact", $redis->lRange($key, $first - 1, $first + BATCH - 2) === $expected, true);
}
check('cleared jobs', $queue->clear(null), $total);
printf("ok: %d due jobs of 1 kB queued in %.2f s\n", $total, $seconds);

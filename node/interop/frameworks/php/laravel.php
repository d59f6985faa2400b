<?php
// Laravel: 30 jobs, half of them delayed; every third fails once and is retried after a delay. Each holds a lock of the cache.
// One more always fails, and one is retried until an abandoned lock expires.
declare(strict_types=1);

require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';
require __DIR__.'/workload.php';

use Illuminate\Bus\Dispatcher as Bus;
use Illuminate\Bus\Queueable;
use Illuminate\Cache\RedisStore;
use Illuminate\Cache\Repository;
use Illuminate\Container\Container;
use Illuminate\Contracts;
use Illuminate\Events\Dispatcher as Events;
use Illuminate\Queue\Capsule\Manager as Capsule;
use Illuminate\Queue\Events\JobFailed;
use Illuminate\Queue\Events\Looping;
use Illuminate\Queue\InteractsWithQueue;
use Illuminate\Queue\Middleware\WithoutOverlapping;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

final class PlannedFailure extends RuntimeException {}

/** Ends the program at an unplanned error, after which the worker would continue. */
final class StrictHandler implements Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $error): void
    {
        if ($this->shouldReport($error)) {
            throw $error;
        }
    }

    public function shouldReport(Throwable $error): bool
    {
        return !$error instanceof PlannedFailure;
    }

    public function render($request, Throwable $error): never
    {
        throw $error;
    }

    public function renderForConsole($output, Throwable $error): never
    {
        throw $error;
    }
}

abstract class LockedJob implements Contracts\Queue\ShouldQueue
{
    use InteractsWithQueue;
    use Queueable;

    public function __construct(public int $number = 0) {}

    public function middleware(): array
    {
        return [new WithoutOverlapping($this->number, releaseAfter: 1, expiresAfter: 60)];
    }
}

final class Order extends LockedJob
{
    /** By number, the attempts as the queue has counted them. */
    public static array $seen = [];

    public function handle(Contracts\Cache\Repository $cache): void
    {
        step();
        self::$seen[$this->number][] = $this->attempts();
        if (0 === $this->number % 3 && 1 === $this->attempts()) {
            throw new PlannedFailure();
        }
        $cache->increment('sum', $this->number);
    }
}

final class Failing extends LockedJob
{
    public function handle(): void
    {
        throw new PlannedFailure();
    }
}

final class Blocked extends LockedJob
{
    public int $tries = 30;

    public function handle(Contracts\Cache\Repository $cache): void
    {
        $cache->increment('unblocked');
    }
}

$name = 'jobs-'.bin2hex(random_bytes(8));
$container = Container::getInstance();
$redis = new RedisManager($container, 'phpredis', ['default' => ['host' => $argv[1], 'port' => (int) $argv[2]]]);
$cache = new Repository(new RedisStore($redis, $name));
$events = new Events($container);
$container->instance('redis', $redis);
$container->instance(Contracts\Container\Container::class, $container);
$container->instance(Contracts\Cache\Repository::class, $cache);
$container->instance(Contracts\Events\Dispatcher::class, $events);
$container->instance(Contracts\Bus\Dispatcher::class, new Bus($container));
$capsule = new Capsule($container);
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => $name, 'block_for' => 1]);
$queue = $capsule->getConnection();

$held = $cache->lock('held', 300);
check('a free lock is taken', $held->get(), true);
// Nothing releases this lock, as after the crash of a worker. It is meant to expire after the leader was killed.
$blocked = new Blocked();
check('the lock of a job is taken', $cache->lock($blocked->middleware()[0]->getLockKey($blocked), 3)->get(), true);
$queue->push($blocked);
$queue->push(new Failing());
for ($number = 0; $number < TOTAL; ++$number) {
    $number % 2 ? $queue->later(1, new Order($number)) : $queue->push(new Order($number));
}

$worker = new Worker($capsule->getQueueManager(), $events, new StrictHandler(), fn () => false);
$failed = [];
$events->listen(function (JobFailed $event) use (&$failed): void {
    $failed[] = [$event->job->resolveName(), $event->job->attempts()];
});
// The option stopWhenEmpty would not wait for delayed jobs.
$events->listen(function (Looping $event) use ($worker, $queue): void {
    $worker->shouldQuit = 0 === $queue->size();
});
$worker->setCache($cache)->daemon('default', $name, new WorkerOptions(backoff: 1, sleep: 0, maxTries: 2, maxTime: 30));

ksort(Order::$seen);
check('attempts', Order::$seen, array_map(fn (int $number) => $number % 3 ? [1] : [1, 2], range(0, TOTAL - 1)));
check('the sum', (int) $cache->get('sum'), array_sum(range(0, TOTAL - 1)));
check('failed jobs', $failed, [[Failing::class, 2]]);
check('runs of the blocked job', (int) $cache->get('unblocked'), 1);
check('remaining jobs', $queue->size(), 0);
check('a held lock is taken', $cache->lock('held', 300)->get(), false);
check('another owner releases it', $cache->lock('held')->release(), false);
check('its owner releases it', $held->release(), true);
printf("ok: %d jobs in %d attempts, a failed job, a held lock and an expired one\n", TOTAL, count(array_merge(...Order::$seen)));

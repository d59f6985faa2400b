<?php
// Symfony Messenger: 30 messages, half of them delayed; every third fails once and is retried after a delay.
declare(strict_types=1);

require 'Psr/Container/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';
require __DIR__.'/workload.php';

use Psr\Container\ContainerInterface;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\EventListener\SendFailedMessageForRetryListener;
use Symfony\Component\Messenger\EventListener\StopWorkerOnMessageLimitListener;
use Symfony\Component\Messenger\EventListener\StopWorkerOnTimeLimitListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Worker;

final class Order
{
    public function __construct(public int $number) {}
}

/** A container that answers every name with the same service. */
final class Always implements ContainerInterface
{
    public function __construct(private object $service) {}

    public function get(string $id): object
    {
        return $this->service;
    }

    public function has(string $id): bool
    {
        return true;
    }
}

$stream = 'orders-'.bin2hex(random_bytes(8));
$transport = new RedisTransport(Connection::fromDsn("redis://$argv[1]:$argv[2]/$stream", ['delete_after_ack' => true]));
for ($number = 0; $number < TOTAL; ++$number) {
    $transport->send(new Envelope(new Order($number), $number % 2 ? [new DelayStamp(300)] : []));
}

$attempts = array_fill(0, TOTAL, 0);
$done = [];
$handler = function (Order $order) use (&$attempts, &$done): void {
    step();
    if (1 === ++$attempts[$order->number] && 0 === $order->number % 3) {
        throw new RuntimeException('first attempt');
    }
    $done[] = $order->number;
};
$events = new EventDispatcher();
$events->addSubscriber(new SendFailedMessageForRetryListener(new Always($transport), new Always(new MultiplierRetryStrategy(3, 100))));
$events->addSubscriber(new StopWorkerOnMessageLimitListener(TOTAL + TOTAL / 3));
$events->addSubscriber(new StopWorkerOnTimeLimitListener(30));
$bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Order::class => [$handler]]))]);
(new Worker(['orders' => $transport], $bus, $events))->run(['sleep' => 50_000]);

sort($done);
if ($done !== range(0, TOTAL - 1)) {
    throw new RuntimeException('handled only '.implode(' ', $done));
}
printf("ok: %d handled in %d attempts\n", count($done), array_sum($attempts));

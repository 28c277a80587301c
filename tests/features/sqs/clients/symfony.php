<?php
// Exercises an SQS endpoint with Debian's Symfony Messenger, which uses the Query protocol and creates its queues.
// The argument is a DSN without a queue name.

declare(strict_types=1);

require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/Bridge/AmazonSqs/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsFifoStamp;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsTransport;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsTransportFactory;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\EventListener\StopWorkerOnMessageLimitListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;
use Symfony\Component\Messenger\Worker;

final class Order
{
    public function __construct(public string $text)
    {
    }
}

// Adds headers as Symfony's JSON serializer does. The transport sends them as message attributes.
final class HeaderSerializer extends PhpSerializer
{
    private const HEADERS = ['X-Message-Stamp-App\Stamp' => '[{}]', 'type' => 'App\Order'];

    public function encode(Envelope $envelope): array
    {
        return ['headers' => self::HEADERS] + parent::encode($envelope);
    }

    public function decode(array $encodedEnvelope): Envelope
    {
        expect(self::HEADERS, $encodedEnvelope['headers']);

        return parent::decode($encodedEnvelope);
    }
}

function expect(mixed $expected, mixed $actual): void
{
    if ($expected !== $actual) {
        throw new RuntimeException(sprintf('expected %s, got %s', json_encode($expected), json_encode($actual)));
    }
}

function transport(string $dsn, string $queue): AmazonSqsTransport
{
    $options = ['queue_name' => $queue, 'visibility_timeout' => 3600];

    return (new AmazonSqsTransportFactory())->createTransport($dsn, $options, new HeaderSerializer());
}

/** @return list<string> */
function consume(AmazonSqsTransport $transport, int $count): array
{
    $texts = [];
    $handler = function (Order $order) use (&$texts): void {
        $texts[] = $order->text;
    };
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Order::class => [$handler]]))]);
    $events = new EventDispatcher();
    $events->addSubscriber(new StopWorkerOnMessageLimitListener($count));
    (new Worker(['sqs' => $transport], $bus, $events))->run(['sleep' => 0]);

    return $texts;
}

$text = "<a b=\"c\">&+% é 🐟\r\n";
$standard = transport($argv[1], 'symfony-standard');
$standard->send(new Envelope(new Order($text)));
expect(1, $standard->getMessageCount());
expect([$text], consume($standard, 1));
$standard->send(new Envelope(new Order('delayed'), [new DelayStamp(1000)]));
expect(['delayed'], consume($standard, 1));

$texts = array_map(strval(...), range(1, 25));
$fifo = transport($argv[1], 'symfony-ordered.fifo');
foreach ([...$texts, ...$texts] as $text) {
    $fifo->send(new Envelope(new Order($text), [new AmazonSqsFifoStamp('group', $text)]));
}
expect($texts, consume($fifo, count($texts)));
echo "passed\n";

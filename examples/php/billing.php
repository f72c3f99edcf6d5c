<?php

declare(strict_types=1);

$order = json_decode(file_get_contents('php://stdin'), true, flags: JSON_THROW_ON_ERROR)['args'][0];
if (getenv('MAGNE_HDR_AMQP_ROUTING_KEY') === 'order.created') {
    exit(0); // there is nothing to bill yet
}

$rates = ['DE' => 0.19];
$rate = $rates[$order['country']] ?? throw new RuntimeException("no tax rate for {$order['country']}");

// An event can arrive twice. The second one writes the same file.
$file = sprintf('invoice-%d.txt', $order['order_id']);
if (file_put_contents($file, sprintf("%.2f\n", $order['total'] * (1 + $rate))) === false) {
    throw new RuntimeException("cannot write $file");
}

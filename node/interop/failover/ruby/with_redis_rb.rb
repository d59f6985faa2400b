# frozen_string_literal: true

# redis-rb 4 with Sentinel or with the cluster protocol. The settings and the output are those that ../workload.py describes.
require "json"
require "openssl"
require "redis"

SETTINGS = JSON.parse(ENV.fetch("SETTINGS"), symbolize_names: true)
STREAM = SETTINGS[:stream]
ADDRESSES = SETTINGS[:addresses].map { |host, port| {host:, port:} }
# Seconds between two entries, and before the next attempt after an error.
PAUSE = 0.1
# With TLS, redis-rb passes some errors of the connection on unchanged.
ERRORS = [Redis::BaseError, SystemCallError, OpenSSL::SSL::SSLError].freeze

# One write for each line, because two threads report.
def report(kind, text) = $stdout.syswrite(format("%.3f %s %s\n", Time.now.to_f, kind, text))

def connect(addresses)
  options = {id: SETTINGS[:name], connect_timeout: 1, read_timeout: 3, reconnect_attempts: 0, **SETTINGS.fetch(:login, {})}
  options.merge!(ssl: true, ssl_params: {ca_file: SETTINGS[:ca]}) if SETTINGS[:ca]
  return Redis.new(cluster: addresses, **options) if SETTINGS[:discovery] == "cluster"

  sentinels = addresses.map { |address| address.merge(SETTINGS.fetch(:sentinelLogin, {})) }
  Redis.new(host: "mymaster", sentinels:, **options)
end

def produce(client)
  report("added", client.xadd(STREAM, {customer: "Ada"}))
  sleep PAUSE
end

def consume(client)
  # The entries of a reply that was lost are pending.
  {"0" => nil, ">" => 1000}.each do |position, block|
    client.xreadgroup("workers", "worker", STREAM, position, block:).fetch(STREAM, []).each do |id, _|
      report("received", id)
      client.xack(STREAM, "workers", id)
    end
  end
end

def repeat(step, addresses)
  client = nil
  loop do
    client ||= connect(addresses)
    step.call(client)
  rescue *ERRORS => error
    report("error", "#{error.class}: #{error.message}")
    # The client stays with a node that is cut off, and the cluster client does not try the next seed after a timeout.
    client&.close
    client = nil
    addresses = addresses.rotate
    sleep PAUSE
  end
end

Thread.abort_on_exception = true
Thread.new { repeat(method(:consume), ADDRESSES.reverse) }
repeat(method(:produce), ADDRESSES)

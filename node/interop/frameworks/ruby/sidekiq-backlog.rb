# frozen_string_literal: true

# Sidekiq: perform_bulk with jobs of 4.2 kB. Each bulk of 1,000, its default, is one LPUSH of more than 4 MiB.
require "json"
require "securerandom"
require "sidekiq"

BULK = 1000
TEXT = "x" * 4200
QUEUE = "jobs-#{SecureRandom.hex(8)}"

class SendJob
  include Sidekiq::Job
  sidekiq_options queue: QUEUE
end

size = ENV.fetch("BACKLOG_SIZE", "")
total = size.empty? ? BULK : Integer(size)
# This version of the client warns about a command that this version of Sidekiq uses.
Redis.silence_deprecations = true
Sidekiq.redis = {url: "redis://#{ARGV[0]}:#{ARGV[1]}", network_timeout: 300}

key = "queue:#{QUEUE}"
seconds = 0
(0...total).each_slice(BULK) do |numbers|
  arguments = numbers.map { |number| [number, TEXT] }
  began = Process.clock_gettime(Process::CLOCK_MONOTONIC)
  ids = SendJob.perform_bulk(arguments)
  seconds += Process.clock_gettime(Process::CLOCK_MONOTONIC) - began

  # Each bulk is removed before the next, because 200,000 of these jobs would need 900 MB.
  Sidekiq.redis do |redis|
    jobs = redis.lrange(key, 0, -1).reverse.map { |job| JSON.parse(job).values_at("jid", "args") }
    raise "#{jobs.size} jobs are queued, which differ from the #{numbers.size} sent" unless jobs == ids.zip(arguments)
    raise "the queue is missing" unless redis.del(key) == 1
  end
end
printf("ok: %d jobs of 4.2 kB (%d in one bulk) enqueued in %.2f s\n", total, [total, BULK].min, seconds)

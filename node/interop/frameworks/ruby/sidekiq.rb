# frozen_string_literal: true

# Sidekiq: 30 jobs, half of them delayed; every third fails once and is retried. One more always fails and becomes a dead job.
require "securerandom"
require "sidekiq/cli"
require "sidekiq/api"

TOTAL = 30
KILL_STEP = 12
QUEUE = "jobs-#{SecureRandom.hex(8)}"
DELIVERIES = []
DELIVERIES_LOCK = Mutex.new

class PlannedFailure < StandardError; end

def check(what, actual, expected)
  raise "#{what}: #{actual.inspect} instead of #{expected.inspect}" unless actual == expected
end

# Records a delivery, and returns how many the job has had. Delivery number KILL_STEP kills the process LEADER_PID, if run.sh
# has set that variable.
def record(number)
  DELIVERIES_LOCK.synchronize do
    DELIVERIES << number
    pid = ENV["LEADER_PID"].to_i
    if DELIVERIES.size == KILL_STEP && pid.positive?
      Process.kill("KILL", pid)
      puts "killed the leader at delivery #{KILL_STEP}"
    end
    DELIVERIES.count(number)
  end
end

class OrderJob
  include Sidekiq::Job
  sidekiq_options queue: QUEUE, retry: 2
  # Sidekiq adds up to 9 s at random.
  sidekiq_retry_in { 1 }

  def perform(number)
    raise PlannedFailure if record(number) == 1 && (number % 3).zero?
  end
end

class FailingJob
  include Sidekiq::Job
  sidekiq_options queue: QUEUE, retry: 0

  def perform = raise(PlannedFailure)
end

# This version of the client warns about commands that this version of Sidekiq uses.
Redis.silence_deprecations = true
Redis.sadd_returns_boolean = false
Sidekiq.redis = {url: "redis://#{ARGV[0]}:#{ARGV[1]}"}
server = Sidekiq::CLI.instance
server.parse(["--queue", QUEUE, "--concurrency", "4", "--require", __FILE__])
Sidekiq.logger.level = :warn
Sidekiq.options[:poll_interval_average] = 0.2
# Sidekiq repeats failed commands and only logs their errors.
errors = []
Sidekiq.error_handlers.replace([->(error, _context) { errors << error unless error.is_a?(PlannedFailure) }])

# All users of a server share these counters.
before = Sidekiq::Stats.new
TOTAL.times { |number| number.odd? ? OrderJob.perform_in(0.3, number) : OrderJob.perform_async(number) }
failing = FailingJob.perform_async
expected = (0...TOTAL).to_h { |number| [number, (number % 3).zero? ? 2 : 1] }

# The server runs in this process, so that the jobs can record their deliveries. Only a signal stops it.
watcher = Thread.new do
  deadline = Time.now + 45
  sleep 0.05 until DELIVERIES.size >= expected.values.sum || Time.now > deadline
  Sidekiq::ProcessSet.new.count { |process| process["queues"] == [QUEUE] }
ensure
  Process.kill("TERM", Process.pid)
end
begin
  server.run(boot_app: false)
rescue SystemExit
  # Sidekiq would write its last counts only when the process ends.
  Sidekiq::Launcher.flush_stats
end

after = Sidekiq::Stats.new
check("errors", errors, [])
check("deliveries", DELIVERIES.tally, expected)
check("processes with a heartbeat", watcher.value, 1)
check("processed jobs", after.processed - before.processed, DELIVERIES.size + 1)
check("failed jobs", after.failed - before.failed, TOTAL / 3 + 1)
check("waiting jobs", [Sidekiq::Queue.new(QUEUE).size, after.scheduled_size, after.retry_size], [0, 0, 0])
check("the error of the dead job", Sidekiq::DeadSet.new.find_job(failing)&.item&.fetch("error_class"), "PlannedFailure")
puts "ok: #{TOTAL} jobs in #{DELIVERIES.size} attempts, and a dead job"

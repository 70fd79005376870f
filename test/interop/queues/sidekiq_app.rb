# A job for Sidekiq that prints its argument, and a thread that enqueues one for each line of the input.
# Sidekiq takes the address of the server from REDIS_URL.
require 'sidekiq'

$stdout.sync = true

class PrintJob
  include Sidekiq::Worker

  def perform(name)
    $stdout.write("done #{name}\n")
  end
end

Thread.new do
  Thread.current.abort_on_exception = true
  $stdin.each_line { |line| PrintJob.perform_async(line.strip) }
end

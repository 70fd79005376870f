# Runs a job through Sidekiq, which prints "done" and its result.
# REDIS_URL is a rediss:// URL, MASTER the name of the master if that is a Sentinel's, and SSL_CERT_FILE has the CA.
require 'sidekiq'
require 'uri'

$stdout.sync = true

class AddJob
  include Sidekiq::Worker

  def perform(a, b)
    $stdout.write("done #{a + b}\n")
  end
end

Sidekiq.configure_server do |config|
  unless ENV['MASTER'].empty?
    url = URI(ENV['REDIS_URL'])
    sentinel = { host: url.host, port: url.port, username: url.user, password: url.password }
    config.redis = { url: "rediss://#{url.userinfo}@#{ENV['MASTER']}", sentinels: [sentinel] }
  end
  config.on(:startup) { AddJob.perform_async(40, 2) }
end

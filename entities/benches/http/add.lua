-- Makes wrk add 1 to a random key. Its arguments are the number of keys, the path and the body; KEY stands for the key in both.
local requests = {}

function init(args)
  for key = 1, tonumber(args[1]) do
    local path, body = args[2]:gsub("KEY", key), (args[3]:gsub("KEY", key))
    requests[key] = wrk.format("POST", path, { ["Content-Type"] = "application/json" }, body)
  end
end

function request()
  return requests[math.random(#requests)]
end

function done(summary, latency)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  print(string.format("[%d, %d, %d, %d, %d]", summary.requests, failed, summary.duration, latency:percentile(50), latency:percentile(99)))
end

# The benchmark gives the address of the socket and the folder of the disk on the command line.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  sockets = [(name = "http", http = (), service = "tally")],
  services = [
    (name = "disk", disk = (writable = true)),
    (name = "tally", worker = (
      compatibilityDate = "2025-10-01",
      modules = [(name = "workerd.js", esModule = embed "workerd.js")],
      bindings = [(name = "tallies", durableObjectNamespace = "Tally")],
      durableObjectNamespaces = [(className = "Tally", uniqueKey = "tally", enableSql = true, preventEviction = true)],
      durableObjectStorage = (localDisk = "disk"),
    )),
  ],
);

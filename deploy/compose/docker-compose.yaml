# Three replicas on one machine. Run "make image" first, and in this directory:
#   slim-cp config generate cp-1 cp-2 cp-3 --address slim-cp --hubs hub-a,hub-b --dir private
#   chmod -R a+rX private/replicas private/operators
version: "2.4" # for docker-compose 1

x-replica: &replica
  image: ${SLIM_CP_IMAGE:-slim-cp}
  command: [serve, --config, /etc/slim-cp/slim-cp.yaml]
  environment:
    SLIM_CP_CONTEXTS_FILE: /operator/contexts.yaml # for the health check and "docker-compose exec"
    SLIM_CP_CONTEXT: admin
  networks:
    default:
      aliases: [slim-cp] # one name for all replicas, for nodes on this network
  healthcheck:
    test: [CMD, slim-cp, segment, list, --server, "localhost:50051"] # needs a leader
    interval: 5s
    timeout: 5s
    start_period: 30s
  restart: unless-stopped
  stop_grace_period: 35s
  mem_limit: 1g
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  cp-1:
    <<: *replica
    hostname: cp-1
    ports: ["127.0.0.1:11051:50051", "127.0.0.1:11052:50052", "127.0.0.1:11054:50054"]
    volumes:
      - cp-1:/var/lib/slim-cp
      - ./private/replicas/cp-1:/etc/slim-cp:ro
      - ./private/operators/admin:/operator:ro
  cp-2:
    <<: *replica
    hostname: cp-2
    ports: ["127.0.0.1:12051:50051", "127.0.0.1:12052:50052", "127.0.0.1:12054:50054"]
    volumes:
      - cp-2:/var/lib/slim-cp
      - ./private/replicas/cp-2:/etc/slim-cp:ro
      - ./private/operators/admin:/operator:ro
  cp-3:
    <<: *replica
    hostname: cp-3
    ports: ["127.0.0.1:13051:50051", "127.0.0.1:13052:50052", "127.0.0.1:13054:50054"]
    volumes:
      - cp-3:/var/lib/slim-cp
      - ./private/replicas/cp-3:/etc/slim-cp:ro
      - ./private/operators/admin:/operator:ro

volumes:
  cp-1:
  cp-2:
  cp-3:

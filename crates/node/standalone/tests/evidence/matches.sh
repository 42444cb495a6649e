# shellcheck shell=bash
# matches.sh servers|clients: real programs that fire each rule of matches.rs, between innocent requests.
set -euo pipefail
SERVER=192.0.2.1

servers() {
  mkdir -p web samba
  echo innocent | tee web/innocent-1 web/innocent-2 >/dev/null
  echo mark-response >web/mark-uri
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=mark-issuer/CN=mark-subject -keyout key -out cert
  cat >smb.conf <<CONFIG
[global]
map to guest = bad user
guest account = root
$(printf "%s = $PWD/samba\n" {lock,state,cache,pid}" directory" "private dir" "ncalrpc dir")
[mark-share]
path = $PWD/web
guest ok = yes
writable = yes
CONFIG
  python3 -c 'from http.server import *
class Handler(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()
HTTPServer(("", 80), lambda *args: Handler(*args, directory="web")).serve_forever()' &
  nghttpd --no-tls -d web 8080 &
  dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv --no-hosts \
    --address=/example/$SERVER --txt-record=text.example,mark-answer &
  openssl s_server -quiet -www -tls1_2 -accept 443 -key key -cert cert &
  smbd --foreground -s smb.conf -l samba </dev/null &
  for port in 53 80 443 445 8080; do
    until ss -Htln "sport = $port" | grep -q .; do sleep 0.1; done
  done
  echo serving all
  wait
}

clients() {
  curl -fsS http://$SERVER/innocent-1 --next -H 'X-Note: mark-header' -d 'mark-request mark-raw' http://$SERVER/mark-uri \
    --next http://$SERVER/innocent-2
  echo mark-request >upload
  nghttp -H 'x-note: mark-header' -H 'user-agent: mark-agent' -d upload http://$SERVER:8080/{innocent-1,mark-uri,innocent-2}
  for name in innocent mark-query mark-pattern42 mark-raw; do dig @$SERVER $name.example; done
  dig @$SERVER txt text.example
  dig @$SERVER +tcp +keepopen innocent.example mark-stream.example innocent.example
  echo 'GET /' | openssl s_client -quiet -connect $SERVER:443 -servername mark-name.example -alpn mark-alpn
  echo 'mark-data mark-raw' >upload
  smbclient -s /dev/null -U mark-user%password //$SERVER/mark-share -c 'get innocent-1 -; put upload mark-file; get innocent-2 -'
}

"$1"

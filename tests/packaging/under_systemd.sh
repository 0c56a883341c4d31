#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Uses the installed service as an administrator would. test_debian.py runs this in its virtual
# machine, beside the blocks of docs/guides/deploying.md that are marked as tested.
grep -q systemd.unit=test.service /proc/cmdline || { echo 'run test_debian.py instead'; exit 1; }
cd /opt || exit 1
export MESHNODE_DIR=/var/lib/meshnode SYSTEMD_PAGER= SYSTEMD_COLORS=0
conf=/etc/meshnode/meshnode.conf
override=/etc/systemd/system/meshnode.service.d/override.conf

check() {
    if eval "$2" >out 2>&1; then echo "ok: $1"; else echo "not ok: $1" && cat out; fi
}
eventually() {
    local end=$((SECONDS + 120))
    until eval "$1"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}
pid() { systemctl show --value -p MainPID meshnode; }
peer() { meshnode -d /opt/peer "$@"; }
as_analyst() { setpriv --reuid analyst --regid analyst --init-groups sh -ec "$1"; }
get() (
    exec 3<>"/dev/tcp/127.0.0.1/$1" &&
        printf 'GET %s HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n' \
            "$2" "$3" >&3 && grep '^HTTP/1.. 200' <&3
)

id=$(sha256sum $MESHNODE_DIR/identity.key)
check 'the service starts at boot' 'systemctl is-active meshnode'
check 'it is confined' 'grep -P "^Seccomp:\t2" /proc/$(pid)/status &&
    grep -P "^CapBnd:\t0+$" /proc/$(pid)/status'
check 'it opens no port' '! grep " 0A " /proc/net/tcp /proc/net/tcp6'

{
    useradd --create-home analyst
    mkdir -p shared/a/b notes "${override%/*}"
    head -c 300000 /dev/urandom >shared/a/b/large
    echo first >notes/note
    peer space create lab
    peer folder add lab shared
    peer folder add lab notes
    peer space invite lab >lab.ticket
    peer run --listen 127.0.0.1:7002 &
} >/dev/null
# 'encrypt' needs a converted node, and is tested at the end. 'cold_tier' needs a bucket.
sed -i -e '/^#encrypt\|^#cold_tier/!s/^#\([a-z[]\)/\1/' -e 's/other-host:7001/localhost:7002/' $conf
check 'all examples of the configuration work' 'sh -e configure.sh'
check 'the node syncs with a peer that it finds by name' 'eventually "get 9701 /readyz"'
check 'metrics' 'get 9701 /metrics'
token=$(meshnode token create test --role read 2>/dev/null)
check 'the HTTP API' 'get 8701 /v1/status "$token"'

before=$(pid)
install -m 640 -g meshnode tls.crt tls.key /etc/meshnode
sed -i 's|^\[http\]|&\ncert_file = /etc/meshnode/tls.crt\nkey_file = /etc/meshnode/tls.key|' $conf
check 'a reload turns TLS on' 'systemctl reload meshnode && meshnode ui | grep https://'
echo 'nonsense = 1' >>$conf
check 'the reload of an invalid file fails' '! systemctl reload meshnode'
sed -i '$d' $conf
check 'the node runs on' '[ "$(pid)" = "$before" ] && meshnode status'

check 'a backup' 'sh -e backup.sh && meshnode -d restored restore /var/backups/meshnode.backup'
check 'a backup to /tmp exists or fails' '! meshnode backup /tmp/copy || [ -s /tmp/copy ]'
install -d -o meshnode /srv/closed
check 'other paths are read-only' 'meshnode folder add lab /srv/closed 2>&1 |
    grep -i read-only'
cp shared.conf $override
check 'a shared folder' 'sh -e shared.sh && eventually "cmp shared/a/b/large /srv/shared/a/b/large"'
check 'analyst edits it' '
    as_analyst "cd /srv/shared; echo x >>a/b/large; mkdir a/c; echo y >a/c/new" &&
    eventually "diff -r -x .meshsync shared /srv/shared"'
check "a peer replaces the user's file" 'echo z >shared/a/c/new && rm -r shared/a/b &&
    eventually "diff -r -x .meshsync shared /srv/shared" &&
    as_analyst "echo w >>/srv/shared/a/c/new"'
export notes=~analyst/notes
cat home.conf >>$override
as_analyst 'mkdir $notes; echo mine >$notes/old'
check 'a folder in a home directory' 'sed "/^mkdir/d; s|/srv/shared|$notes|" shared.sh |
    sh -e && eventually "diff -r -x .meshsync notes $notes"'
cp $conf plain.conf
cat >/usr/local/bin/report <<'END'
#!/bin/sh -e
events=$(mktemp)
cat >"$events"
for driver in /usr/bin/meshnode-*; do
    echo '{}' | "$driver" 2>/dev/null || [ $? = 2 ]
done
python3 -c 'import mmap; mmap.mmap(-1, 1, prot=7); open("/proc/cpuinfo")'
mv "$events" /var/lib/reports/events
meshnode -d /var/lib/meshnode put lab reports last done
END
chmod 755 /usr/local/bin/report
meshnode collection lab reports --type register >/dev/null
cat >>$conf <<END
[source tick]
driver = schedule
space = lab
collection = ticks
every = 10s
[sink report]
driver = exec
space = lab
collections = ticks
command = /usr/bin/tee /run/meshnode/events
END
check 'a schedule triggers a program in the sandbox' 'systemctl reload meshnode &&
    eventually "grep meshsync.put /run/meshnode/events"'
cat trigger.conf >>$override
sed -i 's|^command = .*|command = /usr/local/bin/report|' $conf
check 'a trigger with the exceptions of the guide' 'systemctl daemon-reload &&
    systemctl restart meshnode && eventually "peer get lab reports last" &&
    grep meshsync.put /var/lib/reports/events'
cat plain.conf >$conf && cat shared.conf home.conf >$override
systemctl daemon-reload && systemctl restart meshnode
check 'maintenance' 'meshnode verify lab && meshnode space compact lab && meshnode audit log'
check 'doctor finds nothing' 'eventually "meshnode doctor"'

before=$(pid)
check 'the service restarts after a crash' 'systemctl kill -s KILL meshnode &&
    eventually "[ \$(pid) != $before ] && systemctl is-active meshnode"'
cp $override kept.conf && printf '[Service]\nWatchdogSec=15\n' >>$override
systemctl daemon-reload && systemctl restart meshnode
stamp() { systemctl show --value -p WatchdogTimestampMonotonic meshnode; }
before=$(pid) fed=$(stamp)
check 'the node feeds the watchdog' 'eventually "[ \$(stamp) != $fed ]" && [ "$(pid)" = $before ]'
check 'the watchdog restarts a frozen node' 'systemctl kill -s STOP meshnode &&
    eventually "[ \$(pid) != $before ] && systemctl is-active meshnode"'
cp kept.conf $override && systemctl daemon-reload
echo 'nonsense = 1' >>$conf
check 'an invalid file is not retried' '! systemctl restart meshnode &&
    systemctl is-failed meshnode'
sed -i '$d' $conf && systemctl start meshnode
before=$(pid)
check 'an upgrade restarts it, and keeps the configuration' 'dpkg -i meshnode_*.deb &&
    [ "$(pid)" != "$before" ] && get 9701 /readyz'
check 'it stops cleanly' 'systemctl stop meshnode && ! systemctl is-failed meshnode'
check 'root maintains the stopped node' 'meshnode shrink && meshnode folder sync lab &&
    ! find $MESHNODE_DIR ! -user meshnode | grep .'
mv $MESHNODE_DIR /var/lib/moved
check 'a missing node is not replaced' '! systemctl start meshnode && systemctl stop meshnode &&
    [ ! -e $MESHNODE_DIR/identity.key ]'
rm -r $MESHNODE_DIR && mv /var/lib/moved $MESHNODE_DIR
check 'a purge stops the service, and says where the data is' 'systemctl start meshnode &&
    dpkg --purge meshnode | grep "remain in $MESHNODE_DIR" && [ "$(pid)" = 0 ] && [ ! -e $conf ]'
check 'reinstalling resumes the node' 'dpkg -i meshnode_*.deb && systemctl is-active meshnode &&
    sha256sum -c <<<"$id" && meshnode get lab notes note | grep first'
printf '[Service]\nUser=analyst\n' >>$override
check "as a person's user, it syncs private files" 'systemctl daemon-reload &&
    systemctl stop meshnode && chown -R analyst $notes &&
    systemctl start meshnode && as_analyst "umask 077; echo secret >$notes/private" &&
    eventually "meshnode get lab notes private | grep secret"'
check 'root creates a new node, as for a machine image' 'systemctl stop meshnode &&
    find $MESHNODE_DIR -mindepth 1 -delete && meshnode init && systemctl start meshnode'
install -d -m 700 /run/keys && head -c 32 /dev/urandom | base64 >/run/keys/meshnode
printf '[node]\nencrypt = yes\n' >$conf
check 'encrypt = yes refuses a plain node' '! systemctl restart meshnode && systemctl stop meshnode'
check 'root encrypts the stopped node' 'meshnode space create kept &&
    meshnode encrypt --secret-file /run/keys/meshnode --cost minimal &&
    ! find $MESHNODE_DIR -user root | grep .'
printf '[Service]\nLoadCredential=meshsync.secret:/run/keys/meshnode\n' >>$override
check 'a credential unlocks it' 'systemctl daemon-reload && systemctl reset-failed &&
    systemctl start meshnode && systemctl reload meshnode && meshnode space list | grep kept'
journalctl -u meshnode -o cat | grep -v ' info '
echo finished

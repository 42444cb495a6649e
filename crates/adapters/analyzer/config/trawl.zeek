# Trawl's configuration of Zeek 7 and 8. The scripts of the content are loaded after this one and can redefine what it sets; one
# of the same name replaces it.
@load policy/tuning/json-logs
@load policy/protocols/conn/community-id-logging
@load policy/protocols/conn/vlan-logging
@load policy/frameworks/notice/community-id
@load policy/frameworks/files/hash-all-files
@load policy/protocols/ssl/validate-certs
@load policy/misc/stats
@load policy/misc/capture-loss
# Without these, the logs intel and software stay empty.
@load policy/frameworks/intel/seen
@load policy/protocols/ftp/software
@load policy/protocols/http/software
@load policy/protocols/smtp/software
@load policy/protocols/ssh/software

# In Zeek 8.0, hash-all-files computes only MD5 and SHA-1.
event file_new(f: fa_file) { Files::add_analyzer(f, Files::ANALYZER_SHA256); }

# The feed leaves out the segments that a receiver discards. The other wrong checksums come from offload.
redef ignore_checksums = T;
redef Pcap::snaplen = 65535;
# For a veth feed. Otherwise Zeek shares its packets with any other reader of the same fanout group.
redef AF_Packet::enable_fanout = F;
redef AF_Packet::buffer_size = 33554432;

# The sensor needs statistics at least every 10 s.
redef Stats::report_interval = 5 secs;
# The sensor judges capture loss itself, and knows whether a cut-off causes it.
redef CaptureLoss::watch_interval = 1 min;
redef CaptureLoss::too_much_loss = 1.0;
redef CaptureLoss::minimum_acks = 0;
# Zeek 7.0 lacks it, and flushes its logs every second.
@ifdef ( Log::flush_interval )
redef Log::flush_interval = 200 msecs;
@endif
# No signal makes Zeek reopen its logs, so it rotates them itself. The sensor deletes them when it has read them.
redef Log::default_rotation_interval = 1 min;
# Otherwise a restart empties the logs of the run before.
redef LogAscii::enable_leftover_log_rotation = T;

using System.Text;

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// The listener on sentinel-port. On this port the node behaves as a Redis Sentinel, so that clients can find the
/// leader, and serves no data.
/// </summary>
internal sealed class SentinelPort(SentinelOptions options, CommandTable commands, SentinelView view) : IModulePort
{
    // The commands of a Redis Sentinel.
    private static readonly string[] CommandNames =
    [
        "acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "punsubscribe", "quit", "reset",
        "role", "sentinel", "subscribe", "unsubscribe",
    ];

    // What libraries send to find the leader. None of it reveals or changes users or other clients.
    private static readonly string[] DiscoveryCommands =
    [
        "client|capa", "client|getname", "client|id", "client|setinfo", "client|setname", "hello", "info", "ping",
        "psubscribe", "punsubscribe", "role", "subscribe", "unsubscribe",
    ];

    public int Number => options.Port;

    public string Mode => "sentinel";

    public CommandTable Commands { get; } = new(commands.Commands.Where(one => CommandNames.Contains(one.Name)));

    public Channels Channels => view.Channels;

    public bool IsPublic(string command) => options.AllowsAnonymous && command != "sentinel|failover"
        && (DiscoveryCommands.Contains(command) || command.StartsWith("sentinel|", StringComparison.Ordinal));

    public IEnumerable<InfoSection> InfoSections(IEnumerable<InfoSection> standard) =>
        [.. standard.Where(section => section.Name is "clients" or "stats" or "cpu"), new("sentinel", true, WriteInfo)];

    public void WriteRole(RespWriter reply)
    {
        reply.ArrayHeader(2);
        reply.BulkString("sentinel"u8);
        reply.ArrayHeader(view.Names.Count);
        foreach (string name in view.Names)
            reply.BulkString(name);
    }

    private void WriteInfo(StringBuilder text)
    {
        IReadOnlyList<string> names = view.ReportsMaster ? view.Names : [];
        InfoText.Section(text, "Sentinel",
            ("sentinel_masters", names.Count),
            ("sentinel_tilt", 0),
            ("sentinel_tilt_since_seconds", -1),
            ("sentinel_running_scripts", 0),
            ("sentinel_scripts_queue_length", 0),
            ("sentinel_simulate_failure_flags", 0));
        string status = view.Group.Leader is null ? "odown" : "ok";
        int members = view.Group.LeaderFirst.Count;
        for (int i = 0; i < names.Count; i++)
        {
            string address = HostPort.WithoutBrackets(view.Master!.Address);
            InfoText.Fields(text, ($"master{i}",
                $"name={names[i]},status={status},address={address},slaves={members - 1},sentinels={members}"));
        }
    }
}

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// Declares the options of the Sentinel module, which lets Sentinel-aware clients find the leader. They are listed
/// before "dir" in the option table.
/// </summary>
internal sealed class SentinelOptions(OptionTable table)
{
    private readonly IntegerOption _port = table.BeginBefore("dir", OptionSection.Network).Add(new IntegerOption(
        "sentinel-port", 0, 0, 65535, "", OptionFlags.Immutable | OptionFlags.NotInRedis,
        "Port that acts as a Redis Sentinel. Its distance from port must be the same on all nodes. 0: none."));

    /// <summary>The port that serves the Sentinel protocol; 0 disables it.</summary>
    public int Port => (int)_port.Value;

    private readonly TextOption _name = table.Add(new TextOption(
        "sentinel-name", "", OptionFlags.Immutable | OptionFlags.NotInRedis,
        "The master name that Sentinel clients must use; empty: any name is accepted.", accepts: "name"));

    /// <summary>The master name reported to Sentinel clients; if empty, any name is accepted.</summary>
    public string Name => _name.Value;

    private readonly YesNoOption _anonymous = table.Add(new YesNoOption(
        "sentinel-anonymous", false, OptionFlags.Immutable | OptionFlags.NotInRedis,
        "Let clients of sentinel-port find the leader without a password. The data still needs one."));

    public bool AllowsAnonymous => _anonymous.Value;
}

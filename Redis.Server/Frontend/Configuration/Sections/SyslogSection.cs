namespace Redis.Server.Frontend.Configuration;

/// <summary>The options for logging to syslog in addition to the log file.</summary>
internal sealed class SyslogSection(OptionTable table)
{
    private static readonly string[] Facilities =
        ["user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"];

    private readonly YesNoOption _enabled = table.Add(new YesNoOption(
        "syslog-enabled", false, OptionFlags.Immutable, "Also log to syslog; not on Windows."));

    public bool Enabled => _enabled.Value;

    private readonly TextOption _ident = table.Add(new TextOption(
        "syslog-ident", "redis", OptionFlags.Immutable, "The server's name in syslog."));

    public string Ident => _ident.Value;

    private readonly ChoiceOption _facility = table.Add(new ChoiceOption(
        "syslog-facility", "local0", Facilities, OptionFlags.Immutable, "The syslog facility."));

    /// <summary>The facility code defined by syslog(3): 1 for user, and 16 to 23 for local0 to local7.</summary>
    public int Facility => _facility.Value == "user" ? 1 : 16 + _facility.Value[^1] - '0';
}

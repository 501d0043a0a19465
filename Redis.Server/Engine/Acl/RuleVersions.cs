using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>A member cannot parse a rule about a subcommand that its release does not know.</summary>
internal static class RuleVersions
{
    /// <summary>The first group version that accepts a rule such as +client|capa; 0 if any does.</summary>
    public static int Of(string rule) => rule[1..].ToLowerInvariant() switch
    {
        "client|capa" => GroupVersion.Redis88Details,
        "sentinel|failover" or "sentinel|get-primary-addr-by-name" => GroupVersion.ValkeyNames,
        "sentinel|primaries" or "sentinel|primary" => GroupVersion.ValkeyNames,
        _ => 0,
    };
}

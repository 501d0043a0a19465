using Raft.Storage;

namespace Redis.Server.Tools;

/// <summary>The arguments of status.</summary>
internal sealed record StatusArguments(
    string Host, int Port, NodeAccess Access, bool Watches, bool IsJson, bool ChecksStop)
{
    private const string Usage = $"use: status host:port [--watch] [--json] [--can-stop] {AccessArguments.Usage}";

    /// <exception cref="ConfigurationException">Something in it is unknown or wrong.</exception>
    public static StatusArguments Parse(IReadOnlyList<string> arguments)
    {
        if (arguments.Count == 0 || !HostPort.TryParse(arguments[0], out string host, out int port))
            throw Wrong(arguments, Usage);
        HashSet<string> flags = new(StringComparer.Ordinal);
        AccessArguments access = new();
        for (int i = 1; i < arguments.Count; i++)
        {
            if (arguments[i] is "--watch" or "--json" or "--can-stop")
                flags.Add(arguments[i]);
            else if (!access.TryTake(arguments, ref i))
                throw Wrong(arguments, Usage);
        }
        if (flags.Contains("--can-stop") && flags.Count > 1)
            throw Wrong(arguments, "--can-stop cannot be combined with --watch or --json");
        try
        {
            return new StatusArguments(host, port, access.ToAccess(), flags.Contains("--watch"),
                flags.Contains("--json"), flags.Contains("--can-stop"));
        }
        catch (FormatException e)
        {
            throw Wrong(arguments, e.Message);
        }
    }

    private static ConfigurationException Wrong(IReadOnlyList<string> arguments, string reason) =>
        new("the command line", 0, $"status {string.Join(' ', arguments)}".TrimEnd(), reason);
}

using Raft.Storage.Disk;

namespace Redis.Server;

/// <summary>
/// What --check-config reports about a valid configuration: where a safe default may lock out somebody whom an earlier
/// release has served.
/// </summary>
internal static class UpgradeNotes
{
    public static IEnumerable<string> Of(ServerOptions options) =>
        [.. OfUsers(options), .. OfFiles(options), .. OfReplicas(options), .. OfCertificate(options)];

    private static IEnumerable<string> OfReplicas(ServerOptions options)
    {
        if (options.Data.MinReplicas is > 0 and int minimum)
        {
            yield return $"min-replicas-to-write is enforced: writes need {minimum} other members or plain replicas. "
                + "Remove it if a majority is enough.";
        }
    }

    private static IEnumerable<string> OfCertificate(ServerOptions options)
    {
        IEnumerable<string> hosts = options.PeersUseTls ? TlsSettings.Load(options).FindUncoveredHosts(options) : [];
        return hosts.Select(host => $"The certificate of tls-cert-file is not for {host}. Unless all nodes share it, "
            + "the others refuse this one: renew it with that name, or list one of its names in tls-peer-names. "
            + "Subcommands and the proxy need the same certificate, or --sni.");
    }

    private static IEnumerable<string> OfUsers(ServerOptions options)
    {
        SecuritySection security = options.Security;
        if (security is { AclFile.Length: > 0, RequirePass.Length: > 0 } && HasOpenDefaultUser(options))
        {
            yield return "requirepass protects the default user, to whom the aclfile gives no password. "
                + "Give that password to the clients that have none, or remove requirepass.";
        }

        string[] disabled = [.. security.RenamedCommands.Where(line => line.Arguments[1].Length == 0)
            .Select(line => line.Arguments[0].ToUpperInvariant())];
        if (disabled.Length > 0)
        {
            yield return $"Scripts cannot call the disabled commands either: {string.Join(", ", disabled)}. "
                + "If a script needs one, rename it, and give that script the new name.";
        }

        string[] renamed = [.. security.RenamedCommands.Where(line => line.Arguments[1].Length > 0)
            .Select(line => line.Arguments[0].ToUpperInvariant())];
        if (renamed.Length > 0 && !security.ScriptsKeepOriginalNames)
        {
            yield return $"Scripts must call the renamed commands by their new names: {string.Join(", ", renamed)}. "
                + "If a script has an original name, set script-original-names yes until you have changed it.";
        }
    }

    private static bool HasOpenDefaultUser(ServerOptions options)
    {
        AclRules rules = new(new CommandTable(Node.Commands), options.Security.NewUsersSeeAllChannels);
        string path = options.ResolvePath(options.Security.AclFile);
        return AclFile.Load(path, rules, [], out Dictionary<string, AclRights> users) is null
            && users[UserDirectory.DefaultName] is { IsEnabled: true, NeedsNoPassword: true };
    }

    private static IEnumerable<string> OfFiles(ServerOptions options)
    {
        string[] stored = Directory.Exists(options.Directory)
            ? ReplicaFiles.FindOwnFiles(options.Directory, options.Raft.LogFileName, options.DbFileName) : [];
        if (Array.Find(stored, PrivateFile.IsReadableByOthers) is { } example)
        {
            yield return $"Other users can read the node's files, such as {example}. The start ends that, also for "
                + "the logfile. Add any user who copies them to the files' group.";
        }

        if (options.Security.AclFile.Length > 0 && options.ResolvePath(options.Security.AclFile) is var aclFile
            && PrivateFile.IsReadableByOthers(aclFile))
        {
            yield return $"Other users can read the aclfile. Run chmod o= {aclFile}";
        }

        bool hasSecrets = options.Security.Users.Count > 0
            || options.Table.All.Any(option => option.Has(OptionFlags.Sensitive) && !option.IsDefault);
        if (hasSecrets && options.ConfigFile is { } file && PrivateFile.IsReadableByOthers(file))
            yield return $"Other users can read the configuration file. If it has passwords, run chmod o= {file}";
    }
}

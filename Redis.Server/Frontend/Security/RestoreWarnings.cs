namespace Redis.Server.Frontend.Security;

/// <summary>Names each change of a user that a restore would leave, with the command that undoes it.</summary>
internal static class RestoreWarnings
{
    /// <summary>Returns Latin-1 text, as <see cref="AclText"/> does; null if nothing of the change stays.</summary>
    public static string? Describe(UserDirectory users, KeptUser kept)
    {
        // A line that equals the changed user may have been rewritten since, and so tells nothing about the past.
        AclRights? line = users.FindLocal(kept.Name);
        bool isRewritten = line is not null && users.Find(kept.Name) is { } present
            && AclText.Rules(line) == AclText.Rules(present.Rights);
        if (kept.Part == KeptPart.Line && !isRewritten)
            return null;

        string what = kept.Part switch
        {
            KeptPart.Deletion => "deleted",
            KeptPart.Passwords => "with its present passwords",
            KeptPart.LoginOfNodes => "as it is, because the nodes could not log in to each other with the backup's",
            _ => "with the changes of ACL SETUSER",
        };
        string command = $"ACL SETUSER {kept.Name}";
        string cure = kept switch
        {
            { Part: KeptPart.LoginOfNodes, Saved: { } saved } =>
                $"To restore it, give all nodes a raft.cluster-password, and run {command} reset {RulesOf(saved)}",
            { Part: KeptPart.Passwords, Saved: { } saved } => $"To undo that, run {command} {PasswordOf(saved)}",
            { Saved: { } saved } => $"To undo that, run {command} reset {RulesOf(saved)}",
            _ when line is null || isRewritten =>
                $"The backup lacks its rules. To undo that, run {command} reset RULES with those of its old line",
            _ when users.Known.InheritsPasswords(kept.Name) =>
                $"To give it its configured rules, run {command} resetkeys clearselectors {PermissionsOf(line)}",
            _ => $"To give it its configured rules, run {command} reset {RulesOf(line)}",
        };
        return $"the restore leaves the user '{kept.Name}' {what}. {cure}";
    }

    private static string RulesOf(AclRights rights) => $"{PermissionsOf(rights)} {PasswordOf(rights)}";

    private static string PermissionsOf(AclRights rights) =>
        string.Join(' ', AclText.List(rights.WithCredentials([], isOpen: false)));

    /// <summary>It shows no hash, because the output of a restore often ends up in logs.</summary>
    private static string PasswordOf(AclRights rights) => rights switch
    {
        { NeedsNoPassword: true } => "nopass",
        { Passwords: [] } => "resetpass",
        _ => "resetpass >PASSWORD",
    };
}

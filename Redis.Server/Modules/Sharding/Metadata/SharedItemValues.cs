namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Reads and writes this group's users, libraries and scripts in the form in which they are sent to other shard groups:
/// as the bytes of their rules or code, or null if they do not exist. Apply thread only.
/// </summary>
internal sealed class SharedItemValues(CommandContext context, ShardState state)
{
    private Scripts Scripts => Scripts.Of(context);

    private ReplicatedUsers Users => ReplicatedUsers.Of(context);

    public byte[]? ValueOf(SharedItemKind kind, string name) => kind switch
    {
        SharedItemKind.User => RulesOf(name),
        SharedItemKind.Library => Scripts.Libraries.All.FirstOrDefault(library => library.Name == name)?.Code,
        _ => Scripts.Cache.Find(name)?.Body,
    };

    public bool IsUnchanged(SharedItem item) =>
        item.Value is { } value && ValueOf(item.Kind, item.Name)?.SequenceEqual(value) == true;

    /// <summary>Always false for a script, because the groups do not share the deletion of scripts.</summary>
    public bool IsDeleted(SharedItemKind kind, string name) => kind switch
    {
        SharedItemKind.User => RightsOf(name) is null,
        SharedItemKind.Library => ValueOf(kind, name) is null,
        _ => false,
    };

    public void StoreUser(string name, byte[] rules)
    {
        string text = AclText.Decode(rules);
        if (context.Version >= GroupVersion.CurrentPasswords && SharedUser.Unwrap(text) is { } user)
            Users.Adopt(name, user.Rules, user.InheritsPasswords);
        else
            Users.Adopt(name, text);
    }

    /// <summary>Caches a script, and exempts it from eviction. Returns an error, or an empty string.</summary>
    public string StoreScript(string sha1, byte[] text)
    {
        if (ScriptHeader.TryRead(text, out ScriptHeader header, out string error))
            Scripts.Cache.Pin(new CachedScript(sha1, text, header));

        return error;
    }

    public void Delete(SharedItemKind kind, string name)
    {
        if (kind == SharedItemKind.User)
            DeleteUser(name);
        else if (kind == SharedItemKind.Library)
            Scripts.Libraries.Delete(name);
    }

    private void DeleteUser(string name)
    {
        // Adopt with null rules deletes a user, and leaves a tombstone that hides a locally configured user too. Forget
        // leaves none, so the configured user applies again. Once IsOrdered is true, the coordinator's users replace
        // this group's. If they come from a backup, they may lack the default user, who cannot be deleted.
        if (name == UserDirectory.DefaultName && state.Coordination.IsOrdered)
            Users.Forget(name);
        else
            Users.Adopt(name, rules: null);
    }

    private AclRights? RightsOf(string user) => Users.Find(user) is { IsFromFiles: false } own ? own.Rights : null;

    private byte[]? RulesOf(string user)
    {
        if (RightsOf(user) is not { } rights)
            return null;

        // Gossip is the protocol of release 0.2.0. Without it, the other groups' versions are unknown.
        int version = state.Coordination.IsGossiping ? GroupVersion.Oldest : GroupVersion.Redis88Details;
        string portable = AclText.Rules(rights, version);
        if (context.Version < GroupVersion.CurrentPasswords)
            return AclText.Bytes(portable);

        SharedUser whole = new(AclText.Rules(rights, GroupVersion.CurrentPasswords), Users.InheritsPasswords(user));
        return AclText.Bytes(whole.Wrap(portable));
    }
}

using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Reserved elements were popped for a blocked client, and are put back if that client does not claim them. This type
/// applies deletions, renames and expiries of their key to them, so that they return to where they would have been. A
/// key whose last element is reserved does not exist. A command on it replies as for a missing key, but still affects
/// the reserved elements.
/// </summary>
internal readonly struct ReservedKeys(CommandContext context)
{
    /// <summary>The reserved keys; null if there are none, or the group version is too old for this.</summary>
    public static ReservedKeys? Of(CommandContext context) =>
        context.Databases.Blocked.Reservations.Count > 0 && context.Version >= GroupVersion.ReservedKeys
            ? new ReservedKeys(context) : null;

    private Reservations Reservations => context.Databases.Blocked.Reservations;

    public void OnDeleted(int database, ReadOnlySpan<byte> key) => Reservations.Update(database, key, static _ => null);

    /// <summary>
    /// Called after a command has changed data: a key that it overwrites loses its reserved elements too.
    /// </summary>
    public void OnChangedBy(Command command, CommandArgs args)
    {
        // With ReportsTarget, as for COPY and RENAME, the handler itself reports the key that it overwrites.
        if (command.Has(CommandTraits.ReportsTarget) || !MayStoreCollection(command))
            return;

        List<KeyPosition> keys = [];
        KeyFinder.TryFind(command, args, keys);
        foreach (KeyPosition key in keys)
        {
            bool replacesValue = (key.Flags & KeyFlags.Overwrite) != 0 && (key.Flags & KeyFlags.Insert) == 0;
            if (replacesValue)
                OnDeleted(context.Keyspace.Number, args[key.Position]);
        }
    }

    /// <summary>A key of the selected database has a new name or database.</summary>
    public void OnMoved(ReadOnlySpan<byte> key, int database, ReadOnlySpan<byte> name)
    {
        byte[] target = name.ToArray();
        Reservations.Update(context.Keyspace.Number, key, taken => taken with { Database = database, Key = target });
    }

    public void OnSwapped(int first, int second) => Reservations.Update(taken =>
    {
        if (taken.Database == first)
            return taken with { Database = second };
        return taken with { Database = taken.Database == second ? first : taken.Database };
    });

    /// <summary>Sets the expiry of a key in the selected database, or removes it with -1.</summary>
    /// <param name="key">The key.</param>
    /// <param name="at">The new expiry.</param>
    /// <param name="mayReplace">Whether the present expiry may be replaced; null to replace any.</param>
    public void OnExpirySet(ReadOnlySpan<byte> key, long at, Predicate<long>? mayReplace = null)
    {
        long now = context.Now;
        Reservations.Update(context.Keyspace.Number, key, taken =>
        {
            if (taken.HasExpiredAt(now))
                return null;
            bool isReplaced = mayReplace is null || mayReplace(taken.Expiry);
            return isReplaced ? taken with { Expiry = at } : taken;
        });
    }

    /// <summary>
    /// False for fast commands and string commands, which saves searching their keys. If one overwrites a key with a
    /// string, nothing can be put back into that key anyway.
    /// </summary>
    private static bool MayStoreCollection(Command command) =>
        !command.Has(CommandFlags.Fast) && (command.Categories & AclCategories.String) == 0;
}

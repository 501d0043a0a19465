using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Applies the deletions, renames and expiries of a key to its reserved elements. An element is reserved from when it
/// is popped for a blocked client until that client's node confirms that the client still waits. If the client is gone,
/// the element is put back, and must end up where it would be had it never been popped. So DEL discards it even if the
/// key does not exist.
/// </summary>
internal readonly struct ReservedKeys(CommandContext context)
{
    /// <summary>Returns null if no element is reserved, or if not all members support these rules yet.</summary>
    public static ReservedKeys? Of(CommandContext context) =>
        context.Databases.Blocked.Reservations.Count > 0 && context.Version >= GroupVersion.ReservedKeys
            ? new ReservedKeys(context) : null;

    private Reservations Reservations => context.Databases.Blocked.Reservations;

    /// <summary>Discards the key's reserved elements. An update to null means that they are never put back.</summary>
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

    /// <summary>Called when RENAME or MOVE gives a key of the selected database a new name or database.</summary>
    public void OnMoved(ReadOnlySpan<byte> key, int database, ReadOnlySpan<byte> name)
    {
        byte[] target = name.ToArray();
        Reservations.Update(context.Keyspace.Number, key, taken => taken with { Database = database, Key = target });
    }

    /// <summary>Called when SWAPDB exchanges two databases.</summary>
    public void OnSwapped(int first, int second) => Reservations.Update(taken =>
    {
        if (taken.Database == first)
            return taken with { Database = second };
        return taken with { Database = taken.Database == second ? first : taken.Database };
    });

    /// <summary>Sets the expiry of a key in the selected database, or removes it with -1.</summary>
    /// <param name="key">The key.</param>
    /// <param name="at">The new expiry.</param>
    /// <param name="mayReplace">Tests the present expiry for EXPIRE's NX, XX, GT or LT; null to replace any.</param>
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
    /// Whether the command may overwrite a key with a collection, as ZUNIONSTORE does. Fast commands and string
    /// commands store at most a string, into which nothing can be put back anyway, so their keys need not be searched.
    /// </summary>
    private static bool MayStoreCollection(Command command) =>
        !command.Has(CommandFlags.Fast) && (command.Categories & AclCategories.String) == 0;
}

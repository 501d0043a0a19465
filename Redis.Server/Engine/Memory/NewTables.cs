using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Estimates the fixed memory cost of the hash tables and trees that a transaction creates, so that it can be refused
/// before it begins. Only tables that are evident from the arguments and the existing keys count, because too high an
/// estimate would refuse a transaction that fits.
/// </summary>
internal sealed class NewTables(CommandContext context)
{
    private readonly HashSet<(int Database, ulong Key)> _counted = [];
    private int _database = context.Keyspace.Number;

    public long Bytes { get; private set; }

    /// <summary>
    /// Adds a command's cost to Bytes, at most once for each key. Call it in the order of the commands, because it
    /// follows SELECT.
    /// </summary>
    public void Add(Command command, in CommandArgs args)
    {
        bool selects = command.Has(CommandTraits.SelectsDatabase) && args.Count > 1;
        if (selects && Numbers.TryParseInteger(args[1], out long number)
            && number >= 0 && number < context.Options.Databases)
        {
            _database = (int)number;
        }

        int position = command.SingleKeyPosition;
        if (!command.MayAddData || position == 0 || position >= args.Count)
            return;

        long bytes = CostOf(command, args);
        if (bytes > 0 && _counted.Add((_database, SipHash.Hash(args[position]))))
            Bytes += bytes;
    }

    private static bool HasLongElement(in CommandArgs args, int maxLength)
    {
        for (int i = 2; i < args.Count; i++)
        {
            if (args[i].Length > maxLength)
                return true;
        }

        return false;
    }

    // Lists, and hashes without field expiries, cost nothing here. They need a table only when their elements already
    // take more memory than the table does.
    private long CostOf(Command command, in CommandArgs args)
    {
        AclCategories categories = command.Categories;
        DataOptions options = context.Options;
        if ((categories & (AclCategories.SortedSet | AclCategories.Geo)) != 0)
        {
            // After the command and the key, each member comes with two coordinates or with a score.
            int argumentsPerMember = (categories & AclCategories.Geo) != 0 ? 3 : 2;
            int members = (args.Count - 2) / argumentsPerMember;
            if (members <= options.ZsetMaxListpackEntries && !HasLongElement(args, options.ZsetMaxListpackValue))
                return 0;

            return CostOfConversion(Find(command, args), CountedSize.OrderedTable, CountedSize.OrderedEntry);
        }

        if ((categories & AclCategories.Set) != 0 && HasLongElement(args, options.SetMaxListpackValue))
            return CostOfConversion(Find(command, args), CountedSize.Table, CountedSize.TableEntry);
        if ((categories & AclCategories.Stream) != 0 && Find(command, args) is null)
            return CountedSize.Stream;

        // These effects identify commands such as HEXPIRE and HSETEX. The first field expiry of a hash creates an
        // ordered table of expiry times, unless the hash is small.
        if (command.Effect is EffectForm.FieldExpiries or EffectForm.FieldValues
            && Find(command, args) is null or HashValue { Expiry: null })
        {
            if (context.Version >= GroupVersion.PackedFieldExpiries
                && Find(command, args) is null or HashValue { CountsAsSmall: true })
            {
                return CountedSize.ExpiringHash;
            }

            return CountedSize.OrderedTable
                + (HasLongElement(args, options.HashMaxListpackValue) ? CountedSize.Table : 0);
        }

        return 0;
    }

    /// <summary>
    /// The cost of a new table, and of moving a compact value's elements into it; 0 if the value already has a table.
    /// </summary>
    private static long CostOfConversion(RedisObject? value, int tableBytes, int entryBytes) => value switch
    {
        null => tableBytes,
        { Encoding: "listpack" or "intset" } => tableBytes + ((long)entryBytes * value.Count),
        _ => 0,
    };

    private RedisObject? Find(Command command, in CommandArgs args) =>
        context.Databases.Find(_database)?.Peek(args[command.SingleKeyPosition]).Object;
}

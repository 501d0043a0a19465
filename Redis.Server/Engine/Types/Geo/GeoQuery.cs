using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The variant of GEOSEARCH or GEORADIUS that is being executed.</summary>
internal enum GeoQueryKind
{
    Radius,
    RadiusReadOnly,
    RadiusByMember,
    RadiusByMemberReadOnly,
    Search,
    SearchStore,
}

/// <summary>The parsed arguments of a GEOSEARCH or GEORADIUS command.</summary>
internal ref struct GeoQuery
{
    private readonly CommandContext _context;
    private readonly CommandArgs _args;
    private readonly GeoQueryKind _kind;
    private readonly SortedSetValue? _source; // the set to search; null if its key does not exist
    private GeoPoint _centre;
    private double _width; // for a circle, the radius
    private double _height;
    private bool _isFromMember;
    private bool _isFromPoint;
    private bool _isCircle;
    private bool _isBox;
    private GeoPolygon? _polygon;

    private GeoQuery(CommandContext context, CommandArgs args, GeoQueryKind kind, SortedSetValue? source)
    {
        _context = context;
        _args = args;
        _kind = kind;
        _source = source;
    }

    /// <summary>The index of the destination key among the arguments; 0 if the results are not stored.</summary>
    public int StoreKeyIndex { get; private set; }

    /// <summary>Whether the results are stored with their distances instead of their positions.</summary>
    public bool StoresDistance { get; private set; }

    public bool WithDistance { get; private set; }

    public bool WithHash { get; private set; }

    public bool WithPoint { get; private set; }

    /// <summary>The maximum number of results, or 0 for no limit.</summary>
    public long Count { get; private set; }

    /// <summary>
    /// ANY: whether the search stops at the first <see cref="Count"/> matches instead of finding the nearest.
    /// </summary>
    public bool IsAny { get; private set; }

    /// <summary>The sort order: 1 for nearest first, -1 for farthest first, 0 for unsorted.</summary>
    public int Order { get; private set; }

    /// <summary>The length of the distance unit in metres.</summary>
    public double Unit { get; private set; }

    public readonly GeoShape Shape
    {
        get
        {
            if (_polygon is not null)
                return GeoShape.FromPolygon(_polygon);
            if (_isBox)
                return GeoShape.Rectangle(_centre, _width * Unit, _height * Unit);
            return GeoShape.Circle(_centre, _width * Unit);
        }
    }

    private readonly bool IsSearch => _kind is GeoQueryKind.Search or GeoQueryKind.SearchStore;

    /// <summary>Whether the command accepts the options STORE key and STOREDIST key.</summary>
    private readonly bool MayStore => _kind is GeoQueryKind.Radius or GeoQueryKind.RadiusByMember;

    /// <summary>Parses the arguments. Returns false after replying with an error.</summary>
    public static bool TryRead(CommandContext context, CommandArgs args, GeoQueryKind kind, SortedSetValue? source,
        out GeoQuery query)
    {
        query = new GeoQuery(context, args, kind, source);
        return query.TryReadPositional(out int next) && query.TryReadOptions(next) && query.Check();
    }

    /// <summary>Parses the positional arguments. <paramref name="next"/> is the index of the first option.</summary>
    private bool TryReadPositional(out int next)
    {
        switch (_kind)
        {
            case GeoQueryKind.Search:
                next = 2;
                return true;
            case GeoQueryKind.SearchStore:
                next = 3;
                StoreKeyIndex = 1;
                return true;
            case GeoQueryKind.Radius or GeoQueryKind.RadiusReadOnly:
                next = 6;
                return GeoArguments.TryParsePoint(_context, _args, 2, out _centre) && TryReadRadius(4);
            default:
                next = 5;
                // If the key is absent, the member and radius are not validated.
                return _source == null || (TryFindMember(2) && TryReadRadius(3));
        }
    }

    private bool TryReadOptions(int next)
    {
        while (next < _args.Count)
        {
            int taken = TryReadFlag(_args[next]) ? 1 : ReadOption(next, _args.Count - next - 1);
            if (taken == 0)
                return false;
            next += taken;
        }

        return true;
    }

    /// <summary>
    /// Parses an option without operands. Returns false, without a reply, if the word is no such option.
    /// </summary>
    private bool TryReadFlag(ReadOnlySpan<byte> word)
    {
        if (Ascii.EqualsIgnoreCase(word, "withdist"u8))
            WithDistance = true;
        else if (Ascii.EqualsIgnoreCase(word, "withhash"u8))
            WithHash = true;
        else if (Ascii.EqualsIgnoreCase(word, "withcoord"u8))
            WithPoint = true;
        else if (Ascii.EqualsIgnoreCase(word, "any"u8))
            IsAny = true;
        else if (_kind == GeoQueryKind.SearchStore && Ascii.EqualsIgnoreCase(word, "storedist"u8))
            StoresDistance = true;
        else if (Ascii.EqualsIgnoreCase(word, "asc"u8))
            Order = 1;
        else if (Ascii.EqualsIgnoreCase(word, "desc"u8))
            Order = -1;
        else
            return false;
        return true;
    }

    /// <summary>
    /// Parses an option with operands. Returns the number of arguments consumed, or 0 after replying with an error.
    /// </summary>
    private int ReadOption(int at, int following)
    {
        ReadOnlySpan<byte> word = _args[at];
        if (Ascii.EqualsIgnoreCase(word, "count"u8) && following >= 1)
            return TryReadCount(at + 1) ? 2 : 0;
        if (MayStore && following >= 1
            && (Ascii.EqualsIgnoreCase(word, "store"u8) || Ascii.EqualsIgnoreCase(word, "storedist"u8)))
        {
            StoreKeyIndex = at + 1;
            StoresDistance = Ascii.EqualsIgnoreCase(word, "storedist"u8);
            return 2;
        }

        return ReadCentreOrShape(at, following);
    }

    /// <summary>Parses a FROM… or BY… option of GEOSEARCH. The result is as for ReadOption.</summary>
    private int ReadCentreOrShape(int at, int following)
    {
        ReadOnlySpan<byte> word = _args[at];
        if (_polygon is not null)
        {
            _context.Reply.Error(Errors.Syntax); // a polygon excludes any other centre or shape
            return 0;
        }

        bool hasCentreOrShape = _isFromMember || _isFromPoint || _isCircle || _isBox;
        bool allowsPolygon = IsSearch && !hasCentreOrShape && _context.Version >= GroupVersion.Redis88Details;
        if (allowsPolygon && following >= 1 && Ascii.EqualsIgnoreCase(word, "bypolygon"u8))
            return ReadPolygon(at + 1);

        if (IsSearch && !_isFromPoint && following >= 1 && Ascii.EqualsIgnoreCase(word, "frommember"u8))
        {
            _isFromMember = true;
            bool isValid = _source == null || TryFindMember(at + 1);
            return isValid ? 2 : 0;
        }

        if (IsSearch && !_isFromMember && following >= 2 && Ascii.EqualsIgnoreCase(word, "fromlonlat"u8))
        {
            _isFromPoint = true;
            return GeoArguments.TryParsePoint(_context, _args, at + 1, out _centre) ? 3 : 0;
        }

        if (IsSearch && !_isBox && following >= 2 && Ascii.EqualsIgnoreCase(word, "byradius"u8))
        {
            _isCircle = true;
            return TryReadRadius(at + 1) ? 3 : 0;
        }

        if (IsSearch && !_isCircle && following >= 3 && Ascii.EqualsIgnoreCase(word, "bybox"u8))
        {
            _isBox = true;
            return TryReadBox(at + 1) ? 4 : 0;
        }

        _context.Reply.Error(Errors.Syntax);
        return 0;
    }

    private readonly bool Fail(ReadOnlySpan<byte> error)
    {
        _context.Reply.Error(error);
        return false;
    }

    private bool TryReadCount(int at)
    {
        if (!_context.TryInteger(_args[at], out long count))
            return false;
        Count = count;
        return count > 0 || Fail("ERR COUNT must be > 0"u8);
    }

    private bool TryReadRadius(int at)
    {
        bool isRead = GeoArguments.TryParseRadius(_context, _args, at, out _width, out double unit);
        Unit = unit;
        return isRead;
    }

    private bool TryReadBox(int at)
    {
        bool isRead = GeoArguments.TryParseBox(_context, _args, at, out _width, out _height, out double unit);
        Unit = unit;
        return isRead;
    }

    /// <summary>Parses the vertex count and coordinates. The result is as for <see cref="ReadOption"/>.</summary>
    private int ReadPolygon(int at)
    {
        const int FewestVertices = 3;
        if (!_context.TryInteger(_args[at], long.MinValue, long.MaxValue, out long count,
            "ERR invalid number of vertices"u8))
        {
            return 0;
        }

        if (count < FewestVertices || count > (_args.Count - at - 1) / 2)
        {
            _context.Reply.Error("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"u8);
            return 0;
        }

        GeoPoint[] vertices = new GeoPoint[count];
        for (int i = 0; i < vertices.Length; i++)
        {
            if (!GeoArguments.TryParsePoint(_context, _args, at + 1 + (2 * i), out vertices[i]))
                return 0;
        }

        _polygon = new GeoPolygon(vertices);
        Unit = 1;
        return 2 + (2 * vertices.Length);
    }

    private bool TryFindMember(int at)
    {
        if (!_source!.TryGetScore(_args[at], out double score))
            return Fail("ERR could not decode requested zset member"u8);
        _centre = GeoHash.PointOf(score);
        return true;
    }

    /// <summary>
    /// Validates the combination of options, and sets the order that they imply. Returns false after replying with an
    /// error.
    /// </summary>
    private bool Check()
    {
        if (StoreKeyIndex != 0 && (WithDistance || WithHash || WithPoint))
        {
            return Fail(_kind == GeoQueryKind.SearchStore
                ? "ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options"u8
                : "ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options"u8);
        }

        if (IsSearch && !_isFromMember && !_isFromPoint && _polygon is null)
            return FailWithCommandName("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for "u8);
        if (IsSearch && !_isCircle && !_isBox && _polygon is null)
            return FailWithCommandName("ERR exactly one of BYRADIUS and BYBOX can be specified for "u8);
        if (IsAny && Count == 0)
            return Fail("ERR the ANY argument requires COUNT argument"u8);
        // COUNT without ANY means the nearest results, so it implies ASC.
        if (Count != 0 && Order == 0 && !IsAny)
            Order = 1;
        return true;
    }

    private readonly bool FailWithCommandName(ReadOnlySpan<byte> error)
    {
        _context.Reply.Error(error, _args[0], default);
        return false;
    }
}

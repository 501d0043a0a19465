using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

internal enum GeoQueryKind
{
    Radius,
    RadiusReadOnly,
    RadiusByMember,
    RadiusByMemberReadOnly,
    Search,
    SearchStore,
}

internal enum GeoOrder
{
    Unsorted,
    NearestFirst,
    FarthestFirst,
}

/// <summary>The parsed arguments of a GEOSEARCH or GEORADIUS command.</summary>
internal ref struct GeoQuery
{
    private readonly CommandContext _context;
    private readonly CommandArgs _args;
    private readonly GeoQueryKind _kind;
    private readonly SortedSetValue? _source; // the set to search; null if its key does not exist
    private int _next; // the index of the next option among the arguments
    private GeoPoint _centre;
    private double _radius;
    private double _width;
    private double _height;
    private CentreOption _centreOption;
    private ShapeOption _shapeOption;
    private GeoPolygon? _polygon;

    private GeoQuery(CommandContext context, CommandArgs args, GeoQueryKind kind, SortedSetValue? source)
    {
        _context = context;
        _args = args;
        _kind = kind;
        _source = source;
    }

    private enum CentreOption
    {
        None,
        FromMember,
        FromLonLat,
    }

    private enum ShapeOption
    {
        None,
        ByRadius,
        ByBox,
    }

    /// <summary>The index of the destination key among the arguments; 0 if the results are not stored.</summary>
    public int StoreKeyIndex { get; private set; }

    public readonly bool IsStored => StoreKeyIndex != 0;

    /// <summary>Whether the results are stored with their distances instead of their positions.</summary>
    public bool StoresDistance { get; private set; }

    public bool WithDistance { get; private set; }

    public bool WithHash { get; private set; }

    public bool WithPoint { get; private set; }

    /// <summary>The maximum number of results, or 0 for no limit.</summary>
    public long Count { get; private set; }

    public readonly bool HasCount => Count != 0;

    /// <summary>
    /// ANY: whether the search stops at the first <see cref="Count"/> matches instead of finding the nearest.
    /// </summary>
    public bool IsAny { get; private set; }

    public GeoOrder Order { get; private set; }

    /// <summary>The length of the distance unit in metres.</summary>
    public double Unit { get; private set; }

    public readonly GeoShape Shape
    {
        get
        {
            if (_polygon is not null)
                return GeoShape.FromPolygon(_polygon);
            if (_shapeOption == ShapeOption.ByBox)
                return GeoShape.Rectangle(_centre, _width * Unit, _height * Unit);
            return GeoShape.Circle(_centre, _radius * Unit);
        }
    }

    private readonly bool IsSearch => _kind is GeoQueryKind.Search or GeoQueryKind.SearchStore;

    /// <summary>Whether STORE key and STOREDIST key are options. GEOSEARCHSTORE's STOREDIST takes no key.</summary>
    private readonly bool MayStore => _kind is GeoQueryKind.Radius or GeoQueryKind.RadiusByMember;

    /// <summary>Parses the arguments. Returns false after replying with an error.</summary>
    public static bool TryRead(CommandContext context, CommandArgs args, GeoQueryKind kind, SortedSetValue? source,
        out GeoQuery query)
    {
        query = new GeoQuery(context, args, kind, source);
        if (!query.TryReadPositional() || !query.TryReadOptions() || !query.TryCheckCombination())
            return false;

        // COUNT without ANY means the nearest results, so it implies ASC.
        if (query.HasCount && query.Order == GeoOrder.Unsorted && !query.IsAny)
            query.Order = GeoOrder.NearestFirst;
        return true;
    }

    private bool TryReadPositional()
    {
        switch (_kind)
        {
            case GeoQueryKind.Search: // key
                _next = 2;
                return true;
            case GeoQueryKind.SearchStore: // destination source
                _next = 3;
                StoreKeyIndex = 1;
                return true;
            case GeoQueryKind.Radius or GeoQueryKind.RadiusReadOnly: // key longitude latitude radius unit
                _next = 6;
                return GeoArguments.TryParsePoint(_context, _args, 2, out _centre) && TryReadRadius(at: 4);
            default: // key member radius unit
                _next = 5;
                // If the key is absent, the member and radius are not validated.
                return _source == null || (TryFindMember(at: 2) && TryReadRadius(at: 3));
        }
    }

    private bool TryReadOptions()
    {
        while (_next < _args.Count)
        {
            if (TryReadFlag(_args[_next]))
                _next++;
            else if (!TryReadOptionWithOperands())
                return false;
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
            Order = GeoOrder.NearestFirst;
        else if (Ascii.EqualsIgnoreCase(word, "desc"u8))
            Order = GeoOrder.FarthestFirst;
        else
            return false;
        return true;
    }

    /// <summary>Moves past the next option and its operands, if it has this name and enough arguments follow.</summary>
    private bool TakeOption(ReadOnlySpan<byte> name, int operands)
    {
        if (_next + operands >= _args.Count || !Ascii.EqualsIgnoreCase(_args[_next], name))
            return false;
        _next += 1 + operands;
        return true;
    }

    private bool TryReadOptionWithOperands()
    {
        int firstOperand = _next + 1;
        if (TakeOption("count"u8, operands: 1))
            return TryReadCount(firstOperand);

        if (MayStore && TakeOption("store"u8, operands: 1))
        {
            StoreKeyIndex = firstOperand;
            StoresDistance = false;
            return true;
        }

        if (MayStore && TakeOption("storedist"u8, operands: 1))
        {
            StoreKeyIndex = firstOperand;
            StoresDistance = true;
            return true;
        }

        // A polygon excludes any other centre or shape.
        return IsSearch && _polygon is null ? TryReadCentreOrShape() : Fail(Errors.Syntax);
    }

    private bool TryReadCentreOrShape()
    {
        int firstOperand = _next + 1;
        bool hasCentreOrShape = _centreOption != CentreOption.None || _shapeOption != ShapeOption.None;
        bool allowsPolygon = !hasCentreOrShape && _context.Version >= GroupVersion.Redis88Details;
        if (allowsPolygon && TakeOption("bypolygon"u8, operands: 1))
            return TryReadPolygon(firstOperand);

        if (_centreOption != CentreOption.FromLonLat && TakeOption("frommember"u8, operands: 1))
        {
            _centreOption = CentreOption.FromMember;
            return _source == null || TryFindMember(firstOperand);
        }

        if (_centreOption != CentreOption.FromMember && TakeOption("fromlonlat"u8, operands: 2))
        {
            _centreOption = CentreOption.FromLonLat;
            return GeoArguments.TryParsePoint(_context, _args, firstOperand, out _centre);
        }

        if (_shapeOption != ShapeOption.ByBox && TakeOption("byradius"u8, operands: 2))
        {
            _shapeOption = ShapeOption.ByRadius;
            return TryReadRadius(firstOperand);
        }

        if (_shapeOption != ShapeOption.ByRadius && TakeOption("bybox"u8, operands: 3))
        {
            _shapeOption = ShapeOption.ByBox;
            return TryReadBox(firstOperand);
        }

        return Fail(Errors.Syntax);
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
        bool isRead = GeoArguments.TryParseRadius(_context, _args, at, out _radius, out double unit);
        Unit = unit;
        return isRead;
    }

    private bool TryReadBox(int at)
    {
        bool isRead = GeoArguments.TryParseBox(_context, _args, at, out _width, out _height, out double unit);
        Unit = unit;
        return isRead;
    }

    /// <summary>Parses the number of vertices, and then takes their coordinates.</summary>
    private bool TryReadPolygon(int at)
    {
        const int FewestVertices = 3;
        if (!_context.TryInteger(_args[at], long.MinValue, long.MaxValue, out long count,
            "ERR invalid number of vertices"u8))
        {
            return false;
        }

        if (count < FewestVertices || count > (_args.Count - _next) / 2)
            return Fail("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"u8);

        GeoPoint[] vertices = new GeoPoint[count];
        for (int i = 0; i < vertices.Length; i++)
        {
            if (!GeoArguments.TryParsePoint(_context, _args, _next, out vertices[i]))
                return false;
            _next += 2;
        }

        _polygon = new GeoPolygon(vertices);
        Unit = 1;
        return true;
    }

    private bool TryFindMember(int at)
    {
        if (!_source!.TryGetScore(_args[at], out double score))
            return Fail("ERR could not decode requested zset member"u8);
        _centre = GeoHash.PointOf(score);
        return true;
    }

    private readonly bool TryCheckCombination()
    {
        if (IsStored && (WithDistance || WithHash || WithPoint))
        {
            return Fail(_kind == GeoQueryKind.SearchStore
                ? "ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options"u8
                : "ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options"u8);
        }

        if (IsSearch && _centreOption == CentreOption.None && _polygon is null)
            return FailWithCommandName("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for "u8);
        if (IsSearch && _shapeOption == ShapeOption.None && _polygon is null)
            return FailWithCommandName("ERR exactly one of BYRADIUS and BYBOX can be specified for "u8);
        if (IsAny && !HasCount)
            return Fail("ERR the ANY argument requires COUNT argument"u8);
        return true;
    }

    private readonly bool FailWithCommandName(ReadOnlySpan<byte> error)
    {
        _context.Reply.Error(error, _args[0], default);
        return false;
    }
}

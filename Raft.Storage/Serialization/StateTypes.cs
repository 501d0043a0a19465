using System.Collections;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Serialization;

/// <summary>What a typed state can hold, as far as its declared types show. Not thread-safe.</summary>
internal sealed class StateTypes(IRaftSerializer serializer, Type state, Type owner, Func<ILogger> logger)
{
    // Generic types may expand forever.
    private const int MaxShapes = 4096;

    /// <summary>A custom serializer does not describe its classes, so they get the built-in JSON options.</summary>
    public JsonRaftSerializer Json => serializer as JsonRaftSerializer ?? new JsonRaftSerializer(BuiltInJson.Fallback);

    public ImageFormat Copier => field ??= new(Json.Describe(state, owner, ImagePurpose.Copy), state, logger);

    /// <summary>The state itself, and every field and element within it.</summary>
    public Place[] Places => field ??= [.. PlacesFrom(Copier.Root)];

    /// <summary>The places other than the state itself and its own fields.</summary>
    public Place[] NestedPlaces => field ??= FindNestedPlaces();

    /// <summary>The shapes that a snapshot would have, which leave out caches, locks and the like.</summary>
    public ShapeCatalog Stored => field ??= Json.Describe(state, owner, ImagePurpose.State);

    /// <summary>A place, and the fields and elements that its value can reach.</summary>
    public IEnumerable<Place> PlacesFrom(Place place) => PlacesWithin(ShapesOf(place)).Prepend(place);

    /// <summary>The fields and elements that a value of one of these shapes can reach.</summary>
    public IEnumerable<Place> PlacesWithin(IEnumerable<Shape> shapes)
    {
        HashSet<Shape> seen = [.. shapes];
        Queue<Shape> open = new(seen);
        while (seen.Count < MaxShapes && open.TryDequeue(out Shape? shape))
        {
            foreach (Place place in shape.Contents)
            {
                yield return place;
                foreach (Shape inner in ShapesOf(place).Where(seen.Add))
                    open.Enqueue(inner);
            }
        }
    }

    /// <summary>Whether a value of this shape, or anything in it, may change.</summary>
    public bool CanChange(Shape shape) => IsMutable(shape) || PlacesWithin([shape]).Any(HoldsMutable);

    /// <summary>Whether the value in a place may change, apart from the objects that it refers to.</summary>
    public bool HoldsMutable(Place place) => place.Type == typeof(object) || ShapesOf(place).Any(IsMutable);

    // What cannot be copied does not count, unless it is a sequence, which may be a query over the state.
    private static bool IsMutable(Shape shape) =>
        shape is RefusedShape or CodeShape ? shape.Type.IsAssignableTo(typeof(IEnumerable)) : shape.IsMutable;

    private static Shape UsualClassOf(Place place, ShapeCatalog catalog)
    {
        try
        {
            return Sequences.ClassFor(place, catalog);
        }
        catch (NotSupportedException)
        {
            return place.Shape; // a native program that never creates this class
        }
    }

    private Place[] FindNestedPlaces()
    {
        Place[] own = [.. ShapesOf(Copier.Root).SelectMany(shape => shape.Places)];
        return [.. own.Where(place => place is not Slot), .. PlacesWithin(own.SelectMany(ShapesOf))];
    }

    /// <summary>
    /// The shape of the declared type, and those of the program's classes that derive from it. An interface such as
    /// IImmutableList adds its usual class, and a converter the fields behind it, because neither shows its contents.
    /// </summary>
    private IEnumerable<Shape> ShapesOf(Place place)
    {
        ShapeCatalog catalog = Copier.Catalog;
        IEnumerable<Shape> shapes = catalog.Names.KnownSubclassesOf(place.Type).Select(catalog.Of)
            .Append(place.Shape).Append(UsualClassOf(place, catalog));
        return shapes.Union(shapes.OfType<ConvertedShape>().Select(shape => catalog.WithoutConverter(shape.Type)));
    }
}
